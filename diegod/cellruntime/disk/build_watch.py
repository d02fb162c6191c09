"""Kills builds before they fill the disk, which they share with databases and other volumes.

`disk_mb` cannot do that: it is measured slowly, omits caches, and can exceed the free space.
"""

import asyncio
from collections.abc import Callable

import structlog

from diegod.cellruntime.core import events as e
from diegod.cellruntime.core.lifecycle import State
from diegod.cellruntime.core.machine import CellMachine
from diegod.cellruntime.interfaces import Builds
from diegod.contracts.backend import BackendError, ContainerBackend

_BUILDING_PAUSE_S = 0.025
#: Without builds, the next check comes before a new one can have used the spare space at this rate.
_WRITTEN_BYTES_PER_S_MAX = 4 << 30
_IDLE_PAUSE_S_MIN = 0.25
_IDLE_PAUSE_S_MAX = 10.0
_WRITING = (State.RUNNING, State.ENDING, State.STOPPING)

_log = structlog.get_logger("builds")


class BuildWatch:
    def __init__(
        self,
        machine: CellMachine,
        backend_of: Callable[[str], ContainerBackend],
        emit: Callable[[e.Event], None],
        builds: Builds,
    ) -> None:
        self._machine = machine
        self._backend_of = backend_of
        self._emit = emit
        self._builds = builds
        self._had_builds = False

    async def keep_watching(self) -> None:
        while True:
            try:
                pause_s = await self._check()
            except OSError as error:  # a failing disk can recover
                _log.warning("disk.check_failed", why=str(error))
                pause_s = _IDLE_PAUSE_S_MAX
            await asyncio.sleep(pause_s)

    async def _check(self) -> float:
        """Return the time until the next check."""
        builds = [each for each in self._machine.containers.values() if each.builds_image]
        reserve = self._builds.reserve
        spare = reserve.spare_bytes()
        # The images of a build can be evicted only after it is gone.
        if (builds or self._had_builds) and reserve.size_bytes + spare < reserve.cleanup_bytes:
            self._builds.start_cleanup()
        self._had_builds = bool(builds)
        if spare < 0:
            writers = [each.handle for each in builds if each.state in _WRITING]
            await asyncio.gather(*map(self._kill, writers))
        if builds:
            return _BUILDING_PAUSE_S
        return min(max(spare / _WRITTEN_BYTES_PER_S_MAX, _IDLE_PAUSE_S_MIN), _IDLE_PAUSE_S_MAX)

    async def _kill(self, handle: str) -> None:
        """The machine would first sync a record to the busy disk, while the build still writes."""
        self._emit(e.DiskReserveReached(handle, self._builds.reserve.reason))
        try:
            await self._backend_of(handle).signal(handle, "KILL")
            self._builds.discard_caches(handle)
        except (BackendError, OSError) as error:  # the next check tries again
            _log.warning("builds.kill_failed", handle=handle, why=str(error))
