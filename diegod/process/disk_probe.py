"""Detects a disk that hangs. It writes nothing, and needs no write to report the result."""

import asyncio
import mmap
import os
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import suppress
from pathlib import Path

import structlog

from diegod.models.cluster.disk_hang import HANG_FIX, HANG_KIND, HANG_S, hang_text
from diegod.v1.cluster_pb2 import Alarm

_PROBE_EVERY_S = 10.0
#: Reports of a hang expire after a few seconds.
_HANGING_EVERY_S = 2.0

_log = structlog.get_logger("disk")


def wait_for_disk(file: Path) -> None:
    """Block while the file's disk hangs. Errors are ignored, because other checks report them."""
    if sys.platform != "linux":
        return
    with suppress(OSError), file.open("r+b", buffering=0) as opened:
        os.write(opened.fileno(), b"")  # waits while the file system is frozen
    with suppress(OSError), mmap.mmap(-1, mmap.PAGESIZE) as aligned:
        descriptor = os.open(file, os.O_RDONLY | os.O_DIRECT)
        try:
            os.readv(descriptor, [aligned])  # bypasses the page cache, so it waits for the device
        finally:
            os.close(descriptor)


class DiskProbe:
    def __init__(
        self, file: Path, write_error: Callable[[], str] = lambda: "", hang_s: float = HANG_S
    ) -> None:
        """`file` is a file in the data directory. `write_error` is a further, blocking check."""
        self._file = file
        self._write_error = write_error
        self._hang_s = hang_s
        self._running: asyncio.Future[str] | None = None
        self._started_at = 0.0
        self.hangs = False

    async def problem(self) -> str:
        """Return why the disk cannot be used, or "". At most one thread waits for the disk."""
        if self._running is None:
            result = Future[str]()
            result.set_running_or_notify_cancel()
            # In a pool, the probe would wait behind other calls, and block the process's exit.
            threading.Thread(target=self._probe, args=(result,), name="disk", daemon=True).start()
            self._running = asyncio.wrap_future(result)
            self._started_at = self._running.get_loop().time()
        running = self._running
        done, _ = await asyncio.wait([running], timeout=0 if self.hangs else self._hang_s)
        self._running = None if done else running
        if self.hangs == bool(done):
            self.hangs = not done
            _log.warning("disk.hangs" if self.hangs else "disk.responds", at=str(self._file.parent))
        return running.result() if done else hang_text(str(self._file.parent))

    def is_lost(self) -> bool:
        """Whether the disk has hung for longer than a snapshot usually freezes it."""
        if not self.hangs or self._running is None or self._running.done():
            return False
        return self._running.get_loop().time() > self._started_at + 2 * self._hang_s

    async def keep_probing(self) -> None:
        while True:
            await self.problem()
            await self.pause()

    async def pause(self) -> None:
        await asyncio.sleep(_HANGING_EVERY_S if self.hangs else _PROBE_EVERY_S)

    def alarms(self) -> Iterator[Alarm]:
        if self.hangs:
            yield Alarm(kind=HANG_KIND, what=hang_text(str(self._file.parent)), fix=HANG_FIX)

    def _probe(self, result: Future[str]) -> None:
        try:
            wait_for_disk(self._file)
            result.set_result(self._write_error())
        except Exception as error:  # `problem` raises it
            result.set_exception(error)
