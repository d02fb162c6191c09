"""Frees disk space on a cell: first data that can be downloaded again, then old container logs.

Local backups follow, and last the volumes that users have deleted. If that is not enough, the cell
accepts no new containers and reports why. The data of containers and live volumes is never removed.
Does not belong here: the disk limit of one container (`disk_watch.py`).
"""

import asyncio
from collections.abc import Awaitable, Callable, Sequence

import structlog

CHECK_EVERY_S = 10.0
#: Free more than required, so that the next file does not trigger another collection.
_SPARE = 1.25
_MIB = 1024 * 1024

#: Deletes dispensable data until the given number of bytes is free.
FreesSpace = Callable[[int], Awaitable[None]]

_log = structlog.get_logger(__name__)


class DiskCleaner:
    def __init__(
        self,
        free_bytes: Callable[[], int],
        min_free_mb: int,
        cleaners: Sequence[FreesSpace],
        report: Callable[[str], None],
        write_error: Callable[[], Awaitable[str]] | None = None,
    ) -> None:
        """`cleaners` are called in order.

        `report` receives the reason why there is no disk space for new workloads, or "" after
        recovery. `write_error` returns why the disk rejects writes, or "".
        """
        self._free_bytes = free_bytes
        self._min_free_mb = min_free_mb
        self._cleaners = cleaners
        self._report = report
        self._write_error = write_error
        self.is_short = False
        self.problem = ""

    async def keep_watching(self) -> None:
        while True:
            try:
                await self.check()
            except OSError as error:  # a failing disk can recover and then fill up
                _log.warning("disk.check_failed", why=str(error))
            await asyncio.sleep(CHECK_EVERY_S)

    async def check(self) -> None:
        least = self._min_free_mb * _MIB
        wanted = int(least * _SPARE)
        before = self._free_bytes()
        if before < (wanted if self.is_short else least):
            await self._free_space(wanted)
            if (free := self._free_bytes()) != before:
                _log.warning("disk.cleaned", free_mb=free // _MIB, before_mb=before // _MIB)
        is_short = self._free_bytes() < (wanted if self.is_short else least)
        if is_short != self.is_short:
            self.is_short = is_short
            _log.warning("disk.low" if is_short else "disk.recovered")
        problem = await self._write_error() if self._write_error else ""
        if is_short:
            problem = f"less than {self._min_free_mb} MB of disk space is free, even after cleanup"
        if problem != self.problem:
            self.problem = problem
            self._report(problem)

    async def _free_space(self, wanted: int) -> None:
        for cleaner in self._cleaners:
            if self._free_bytes() >= wanted:
                return
            try:
                await cleaner(wanted)
            except OSError as error:
                _log.warning("disk.cleanup_failed", why=str(error))
