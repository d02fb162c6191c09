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

from diegod_runc.conmon import Conmon, Files
from diegod_runc.procfs import Process, readable
from diegod_runc.signalling import signal_number

_FILE = "input"
#: What it says: nobody has come yet; it is being given; it had all that it wanted; only a part.
_CONMON_READS_S = 0.1
_WAITS, _OPEN, _HAD, _CUT = "waits", "open", "had", "cut"
_PIECE_BYTES = 16 * 1024  # conmon takes no larger ones


def options_of(options: ContainerOptions) -> Sequence[str]:
    """Of conmon."""
    chosen = {"--stdin": options.standard_input, "--terminal": options.terminal}
    return [name for name, is_wanted in chosen.items() if is_wanted]


def begin_to_wait(bundle: Path) -> None:
    (bundle / _FILE).write_text(_WAITS)


def is_waiting(bundle: Path) -> bool:
    return _state(bundle) == _WAITS


def is_cut(bundle: Path) -> bool:
    """Whether its program was given a part, and ended by the next agent."""
    return _state(bundle) == _CUT


def end_cut(bundle: Path, process: Process | None) -> None:
    """An agent was giving it input when it died. However the program ended since, nobody knows what
    it would have done with all of it."""
    if _state(bundle) == _OPEN:
        (bundle / _FILE).write_text(_CUT)
        if process is not None:
            process.signal(signals.SIGKILL)


def _state(bundle: Path) -> str:
    try:
        return (bundle / _FILE).read_text()
    except OSError:
        return ""


class Attached:
    """Implements `diegod.contracts.exec.ExecProcess`, for the container's own program."""

    def __init__(
        self, conmon: Conmon, bundle: Path, process: Process, guest: socket.socket
    ) -> None:
        self._conmon = conmon
        self._bundle = bundle
        self._process = process
        self._guest = guest
        self._stdin = -1
        self._is_terminal = False
        self._over: asyncio.Task[int] | None = None
        self._first_size: asyncio.Task[None] | None = None

    def begin(self, streams: StandardStreams) -> None:
        (self._bundle / _FILE).write_text(_OPEN)
        self._stdin, self._is_terminal = os.dup(streams.stdin), streams.is_terminal
        os.set_blocking(self._stdin, False)
        if self._is_terminal:
            tty.setraw(self._stdin)
            self._first_size = asyncio.create_task(self._tell_size())
        self._over = asyncio.create_task(self._until_over())

    async def wait(self) -> int:
        assert self._over is not None
        return await asyncio.shield(self._over)

    async def signal(self, signal: str) -> None:
        self._process.signal(signal_number(signal))

    async def resized(self) -> None:
        if self._over is not None and not self._over.done():
            await self._tell_size()

    async def kill(self) -> None:
        assert self._over is not None
        if _state(self._bundle) == _OPEN:
            self._process.signal(signals.SIGKILL)
        else:
            self._over.cancel()
        await asyncio.wait([self._over])

    async def _tell_size(self) -> None:
        """Twice: of two messages that conmon finds at once it heeds the first one only."""
        self._resize()
        await asyncio.sleep(_CONMON_READS_S)
        if self._over is not None and not self._over.done():
            self._resize()

    def _resize(self) -> None:
        size = fcntl.ioctl(self._stdin, termios.TIOCGWINSZ, b"\0" * 8)
        rows, columns, _, _ = struct.unpack("HHHH", size)
        if rows and columns:
            self._conmon.resize(Files(self._bundle), columns, rows)

    async def _until_over(self) -> int:
        giving = asyncio.create_task(self._give())
        try:
            await self._process.gone()
            self._has_enough()
            return 0
        finally:
            giving.cancel()
            await asyncio.wait([giving])
            self._guest.close()
            os.close(self._stdin)

    async def _give(self) -> None:
        """All of it, however slowly the program takes it."""
        loop = asyncio.get_running_loop()
        with suppress(OSError):  # the program has ended, or closed its input
            while data := await _read(self._stdin):
                await loop.sock_sendall(self._guest, data)
                # `kill` comes first where both are due: the streams of those who have gone are
                # closed, which is not the end.
                await asyncio.sleep(0)
        with suppress(OSError):
            self._guest.shutdown(socket.SHUT_WR)
        self._has_enough()

    def _has_enough(self) -> None:
        """It has had all, or wanted no more."""
        if _state(self._bundle) == _OPEN:
            (self._bundle / _FILE).write_text(_HAD)


async def attach(
    conmon: Conmon, bundle: Path, process: Process, address: Path, streams: StandardStreams
) -> Attached:
    """`address`: conmon's socket."""
    if not is_waiting(bundle):
        raise BackendError("the container does not accept input, or a client has already attached")
    guest = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    guest.setblocking(False)
    try:
        await asyncio.get_running_loop().sock_connect(guest, str(address))
        guest.shutdown(socket.SHUT_RD)  # its output is in the log
    except OSError as error:
        guest.close()
        why = error.strerror or error
        raise BackendError(f"cannot connect to the container's stdin: {why}") from None
    attached = Attached(conmon, bundle, process, guest)
    attached.begin(streams)
    return attached


async def _read(descriptor: int) -> bytes:
    while True:
        try:
            return os.read(descriptor, _PIECE_BYTES)
        except BlockingIOError:
            await readable(descriptor)
        except OSError:  # a terminal that nobody has any more
            return b""
