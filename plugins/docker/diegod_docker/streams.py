"""Reads and writes a caller's file descriptors without blocking the event loop.

Each descriptor is reopened so that the caller's stays unchanged: non-blocking mode belongs to the
open file description, which duplicated descriptors share.
"""

import fcntl
import os
import struct
import termios
from contextlib import suppress
from types import TracebackType

from diegod_docker.processes import readable, writable

_CHUNK_BYTES = 32 * 1024


class Stream:
    """A non-blocking copy of a caller's file descriptor. Use it as a context manager."""

    def __init__(self, theirs: int, *, is_read: bool) -> None:
        mode = os.O_RDONLY if is_read else os.O_WRONLY
        flags = mode | os.O_NONBLOCK | os.O_NOCTTY | os.O_CLOEXEC
        try:
            self._own = os.open(f"/proc/self/fd/{theirs}", flags)
        except OSError:  # a socket cannot be reopened
            self._own = os.dup(theirs)
            os.set_blocking(self._own, False)

    def __enter__(self) -> "Stream":
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        os.close(self._own)

    async def read(self) -> bytes:
        """Read some bytes. Return b"" at EOF."""
        while True:
            try:
                return os.read(self._own, _CHUNK_BYTES)
            except BlockingIOError:
                await readable(self._own)
            except OSError:  # the terminal's other side is closed
                return b""

    async def write(self, data: bytes) -> None:
        """Write all data. Discard it if the reader has closed the pipe."""
        with suppress(BrokenPipeError):
            while data:
                try:
                    data = data[os.write(self._own, data) :]
                except BlockingIOError:
                    await writable(self._own)


def terminal_size(descriptor: int) -> dict[str, str]:
    """Return the size as the engine's query parameters, or {} if the terminal has no size."""
    size = fcntl.ioctl(descriptor, termios.TIOCGWINSZ, b"\0" * 8)
    rows, columns, _, _ = struct.unpack("HHHH", size)
    return {"h": str(rows), "w": str(columns)} if rows and columns else {}
