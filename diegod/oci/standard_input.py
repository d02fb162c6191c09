"""Forwards a client's input through conmon to the stdin of a container's main process.

conmon closes stdin when its single client disconnects. If the agent dies partway, the process would
mistake truncated input for complete input. A marker file in the bundle therefore records that input
is in progress, and the next agent kills any container that has one.
"""

import asyncio
import fcntl
import os
import signal as signals
import socket
import struct
import termios
import tty
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from diegod.contracts.backend import BackendError, ContainerOptions
from diegod.contracts.exec import StandardStreams
from diegod.oci.conmon import Conmon, Files
from diegod.oci.procfs import Process, readable
from diegod.oci.signalling import send, signal_number

_FILE = "input"
_CONMON_READS_S = 0.1
#: The states in the marker file: no client yet; input in progress; input complete or no longer
#: needed; input truncated.
_WAITING, _OPEN, _COMPLETE, _TRUNCATED = "waits", "open", "had", "cut"
_PIECE_BYTES = 16 * 1024  # the largest message that conmon accepts


def conmon_options(options: ContainerOptions) -> Sequence[str]:
    """Return conmon's options for the container's stdin and terminal."""
    chosen = {"--stdin": options.standard_input, "--terminal": options.terminal}
    return [name for name, is_wanted in chosen.items() if is_wanted]


def mark_waiting(bundle: Path) -> None:
    (bundle / _FILE).write_text(_WAITING)


def is_waiting(bundle: Path) -> bool:
    return _state(bundle) == _WAITING


def is_truncated(bundle: Path) -> bool:
    """Return whether the input was truncated, so that the next agent killed the process."""
    return _state(bundle) == _TRUNCATED


def kill_if_truncated(bundle: Path, process: Process | None) -> None:
    """Mark the input as truncated and kill the process, if an agent died while forwarding input.

    Even if the process has exited since, its result may differ from that for the complete input.
    """
    if _state(bundle) == _OPEN:
        (bundle / _FILE).write_text(_TRUNCATED)
        if process is not None:
            process.signal(signals.SIGKILL)


def _state(bundle: Path) -> str:
    try:
        return (bundle / _FILE).read_text()
    except OSError:
        return ""


class Attached:
    """Implements `diegod.contracts.exec.ExecProcess` for the container's main process."""

    def __init__(
        self, conmon: Conmon, bundle: Path, process: Process, connection: socket.socket
    ) -> None:
        self._conmon = conmon
        self._bundle = bundle
        self._process = process
        self._connection = connection
        self._stdin = -1
        self._is_terminal = False
        self._exit_task: asyncio.Task[int] | None = None
        self._first_size: asyncio.Task[None] | None = None

    def start(self, streams: StandardStreams) -> None:
        (self._bundle / _FILE).write_text(_OPEN)
        self._stdin, self._is_terminal = os.dup(streams.stdin), streams.is_terminal
        os.set_blocking(self._stdin, False)
        if self._is_terminal:
            tty.setraw(self._stdin)
            self._first_size = asyncio.create_task(self._send_size())
        self._exit_task = asyncio.create_task(self._wait_and_clean_up())

    async def wait(self) -> int:
        assert self._exit_task is not None
        return await asyncio.shield(self._exit_task)

    async def signal(self, signal: str) -> None:
        await send(self._process, self._bundle, signal_number(signal))

    async def resized(self) -> None:
        if self._exit_task is not None and not self._exit_task.done():
            await self._send_size()

    async def kill(self) -> None:
        assert self._exit_task is not None
        if _state(self._bundle) == _OPEN:
            self._process.signal(signals.SIGKILL)
        else:
            self._exit_task.cancel()
        await asyncio.wait([self._exit_task])

    async def _send_size(self) -> None:
        """Send the size twice: if conmon reads two messages at once, it handles only the first."""
        self._resize()
        await asyncio.sleep(_CONMON_READS_S)
        if self._exit_task is not None and not self._exit_task.done():
            self._resize()

    def _resize(self) -> None:
        size = fcntl.ioctl(self._stdin, termios.TIOCGWINSZ, b"\0" * 8)
        rows, columns, _, _ = struct.unpack("HHHH", size)
        if rows and columns:
            self._conmon.resize(Files(self._bundle), columns, rows)

    async def _wait_and_clean_up(self) -> int:
        forwarding = asyncio.create_task(self._forward_input())
        try:
            await self._process.wait_for_exit()
            self._mark_complete()
            return 0
        finally:
            forwarding.cancel()
            await asyncio.wait([forwarding])
            self._connection.close()
            os.close(self._stdin)

    async def _forward_input(self) -> None:
        """Forward all input, however slowly the process reads it."""
        loop = asyncio.get_running_loop()
        with suppress(OSError):  # the process has exited, or closed its stdin
            while data := await _read(self._stdin):
                await loop.sock_sendall(self._connection, data)
                # Let a pending `kill` run first. The streams of a disconnected client are closed,
                # which must not be mistaken for the end of the input.
                await asyncio.sleep(0)
        with suppress(OSError):
            self._connection.shutdown(socket.SHUT_WR)
        self._mark_complete()

    def _mark_complete(self) -> None:
        """Record that the process has received all input, or needs no more."""
        if _state(self._bundle) == _OPEN:
            (self._bundle / _FILE).write_text(_COMPLETE)


async def attach(
    conmon: Conmon, bundle: Path, process: Process, address: Path, streams: StandardStreams
) -> Attached:
    """Forward `streams.stdin` to the process through conmon's socket at `address`."""
    if not is_waiting(bundle):
        raise BackendError("the container does not accept input, or a client has already attached")
    connection = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    connection.setblocking(False)
    try:
        await connect_to_path(connection, address)
        connection.shutdown(socket.SHUT_RD)  # the container's output goes to its log
    except OSError as error:
        connection.close()
        why = error.strerror or error
        raise BackendError(f"cannot connect to the container's stdin: {why}") from None
    attached = Attached(conmon, bundle, process, connection)
    attached.start(streams)
    return attached


async def connect_to_path(connection: socket.socket, path: Path) -> None:
    """The path can be longer than the 107 bytes of a socket's address."""
    descriptor = os.open(path, os.O_PATH)
    try:
        await asyncio.get_running_loop().sock_connect(connection, f"/proc/self/fd/{descriptor}")
    finally:
        os.close(descriptor)


async def _read(descriptor: int) -> bytes:
    while True:
        try:
            return os.read(descriptor, _PIECE_BYTES)
        except BlockingIOError:
            await readable(descriptor)
        except OSError:  # the other side of the terminal is closed
            return b""
