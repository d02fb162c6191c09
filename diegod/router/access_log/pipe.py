"""The named pipe through which all HAProxy processes of a router send their log lines.

HAProxy never waits for the pipe: it drops and counts a line that does not fit. It also holds the
pipe open, so the lines of a router restart wait there for the next router.
"""

import asyncio
import os
from contextlib import suppress
from pathlib import Path

#: The second size is the most that Linux allows without CAP_SYS_RESOURCE.
_SIZES_BYTES = (4 * 1024 * 1024, 1024 * 1024)


class LogPipe:
    def __init__(self, path: Path) -> None:
        self.path = path
        self._descriptor: int | None = None

    def open(self) -> int:
        """Create the pipe if it does not exist, and return its descriptor. Raises OSError."""
        import fcntl  # not on Windows, whose cells load this module and run no router

        if self._descriptor is None:
            self.path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            if not self.path.is_fifo():
                self.path.unlink(missing_ok=True)
                os.mkfifo(self.path, 0o600)
            self._descriptor = os.open(self.path, os.O_RDWR | os.O_NONBLOCK | os.O_CLOEXEC)
            for size_bytes in _SIZES_BYTES if hasattr(fcntl, "F_SETPIPE_SZ") else ():
                with suppress(OSError):
                    fcntl.fcntl(self._descriptor, fcntl.F_SETPIPE_SZ, size_bytes)
                    break
        return self._descriptor

    async def wait_for_lines(self) -> None:
        loop, descriptor, readable = asyncio.get_running_loop(), self.open(), asyncio.Event()
        loop.add_reader(descriptor, readable.set)
        try:
            await readable.wait()
        finally:
            loop.remove_reader(descriptor)

    def read_lines(self) -> list[bytes]:
        """Empty the pipe. Each line was written atomically, so none is incomplete."""
        if self._descriptor is None:
            return []
        try:
            return os.read(self._descriptor, _SIZES_BYTES[0]).split(b"\n")[:-1]
        except BlockingIOError:
            return []

    def close(self) -> None:
        if self._descriptor is not None:
            os.close(self._descriptor)
            self._descriptor = None
