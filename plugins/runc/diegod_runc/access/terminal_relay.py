"""Copies between the caller's terminal and a terminal that the runtime creates in a container.

The runtime sends the master side of the container's terminal to its `--console-socket`.
"""

import asyncio
import os
import socket
import termios
from contextlib import ExitStack, suppress
from pathlib import Path

from diegod.oci.procfs import readable

from diegod_runc.runc import CONSOLE_SOCKET

_CHUNK_BYTES = 65536


class TerminalRelay:
    def __init__(self, directory: Path, terminal: int) -> None:
        """Listen in `directory`. The caller may close `terminal` afterwards."""
        with ExitStack() as stack:
            # Unlike a duplicate, a reopened terminal does not share O_NONBLOCK with the caller.
            flags = os.O_RDWR | os.O_NOCTTY | os.O_NONBLOCK
            self._outer = os.open(f"/proc/self/fd/{terminal}", flags)
            stack.callback(os.close, self._outer)
            parent = os.open(directory, os.O_PATH)  # the full path is too long for a socket
            stack.callback(os.close, parent)
            self._listener = stack.enter_context(socket.socket(socket.AF_UNIX))
            self._listener.bind(f"/proc/self/fd/{parent}/{CONSOLE_SOCKET}")
            self._listener.listen()
            self._listener.setblocking(False)
            self._descriptors = stack.pop_all()
        self._inner: int | None = None
        self._copies: list[asyncio.Task[None]] = []  # the output, then the input

    def start(self) -> None:
        """Start copying between the terminals.

        Call this once the process runs, because the runtime has sent its terminal by then.
        """
        with self._listener.accept()[0] as connection:
            [inner] = socket.recv_fds(connection, _CHUNK_BYTES, 1)[1]
        self._descriptors.callback(os.close, inner)
        os.set_inheritable(inner, False)
        os.set_blocking(inner, False)
        self._inner = inner
        directions = ((inner, self._outer), (self._outer, inner))
        self._copies = [asyncio.create_task(_copy(*each)) for each in directions]

    def resize(self) -> None:
        if self._inner is not None:
            with suppress(termios.error):  # the caller has hung up
                termios.tcsetwinsize(self._inner, termios.tcgetwinsize(self._outer))

    def cancel(self) -> None:
        """Discard the output that the caller has not read."""
        for task in self._copies:
            task.cancel()

    async def close(self) -> None:
        """Deliver the remaining output of a process that has exited, and close both terminals."""
        if self._copies:
            self._copies[1].cancel()
            await asyncio.wait(self._copies)
        self._inner = None
        self._descriptors.close()


async def _copy(source: int, target: int) -> None:
    with suppress(OSError):  # a terminal returns EIO once its other side is closed
        while data := await _read(source):
            while data:
                try:
                    data = data[os.write(target, data) :]
                except BlockingIOError:
                    await _writable(target)


async def _read(descriptor: int) -> bytes:
    while True:
        await readable(descriptor)
        with suppress(BlockingIOError):
            return os.read(descriptor, _CHUNK_BYTES)


async def _writable(descriptor: int) -> None:
    loop, ready = asyncio.get_running_loop(), asyncio.Event()
    loop.add_writer(descriptor, ready.set)
    try:
        await ready.wait()
    finally:
        loop.remove_writer(descriptor)
