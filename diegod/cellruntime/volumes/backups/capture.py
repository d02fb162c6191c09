"""Copies volume directories as they are at one moment, while containers write to them.

The first passes run concurrently with the writers. If a pass finds no change, the copy is complete.
Otherwise the writers are paused for a last pass, which reads only the files that have changed. The
result is what a crash of all writers at that moment would have left. If that pass takes too long,
the next attempt omits the directories that their workloads can rebuild.
"""

import asyncio
import math
import threading
from collections.abc import Callable, Sequence
from contextlib import AbstractAsyncContextManager
from typing import NamedTuple

from diegod.cellruntime.layers.seeding import sync_file_system
from diegod.cellruntime.volumes.backups.freezer import PauseError, too_slow
from diegod.cellruntime.volumes.backups.mirror import DirectoryMirror
from diegod.models.timestamps import NS_PER_S
from diegod.world import Clock

_ATTEMPTS = 3
#: Timestamps are coarse, and a write sets them before it changes the data.
SETTLE_S = 2.0


class CaptureResult(NamedTuple):
    pause_s: float = 0.0
    inconsistency: str = ""  # why the files may be from different moments


Pause = Callable[[], AbstractAsyncContextManager[None]]


class VolumeCapture:
    """`pause` stops all writers for at most `pause_max_s`, or raises PauseError."""

    def __init__(
        self, mirrors: Sequence[DirectoryMirror], pause: Pause, pause_max_s: float, clock: Clock
    ) -> None:
        self._mirrors = mirrors
        self._pause = pause
        self._pause_max_s = pause_max_s
        self._clock = clock

    async def run(self) -> CaptureResult:
        """Raises OSError."""
        await self._copy(await self._settle())
        inconsistency = ""
        for _ in range(_ATTEMPTS):
            settled_ns = await self._settle()
            started_at = self._clock.monotonic()
            if not await self._copy(settled_ns):
                return CaptureResult()
            try:
                return await self._copy_paused(settled_ns, self._clock.monotonic() - started_at)
            except PauseError as error:
                inconsistency = str(error)
            if any(each.optional for each in self._mirrors):
                for mirror in self._mirrors:
                    mirror.omit_optional()
                return await self.run()
            await asyncio.sleep(SETTLE_S)
        is_changed = await self._copy(0)  # the last attempt may have stopped within a file
        return CaptureResult(inconsistency=inconsistency if is_changed else "")

    async def _copy_paused(self, settled_ns: int, last_pass_s: float) -> CaptureResult:
        if not self._pause_max_s:
            raise PauseError("this cell does not pause containers")
        if last_pass_s > 2 * self._pause_max_s:
            raise too_slow(self._pause_max_s)
        started_at = self._clock.monotonic()
        async with self._pause():
            await self._copy(settled_ns, self._clock.monotonic() + self._pause_max_s)
        return CaptureResult(self._clock.monotonic() - started_at)

    async def _settle(self) -> int:
        """Return a time such that an older file gets a new timestamp from its next write.

        A write to a memory mapping sets the timestamp only if its page has been flushed.
        """
        settled_ns = int((self._clock.wall() - SETTLE_S) * NS_PER_S)
        for mirror in self._mirrors:
            await asyncio.to_thread(sync_file_system, mirror.source)
        return settled_ns

    async def _copy(self, settled_ns: int, deadline: float = math.inf) -> int:
        cancelled = threading.Event()

        def check() -> None:
            if cancelled.is_set() or self._clock.monotonic() > deadline:
                raise too_slow(self._pause_max_s)

        try:
            return await asyncio.to_thread(
                lambda: sum(each.update(settled_ns, check) for each in self._mirrors)
            )
        finally:
            cancelled.set()
