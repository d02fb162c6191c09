"""A cell's part in refills: it restores a lost directory, or reports that it has the original.

The files are restored into a new directory that the BBS does not know yet, so no workload can mount
a partial result. The cell reads the off-site repository itself. A repository that a domain has
configured is read by a task, because its settings can make restic run commands.
"""

import asyncio
import shutil
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from pathlib import Path
from typing import Protocol

import structlog

from diegod.cellruntime.interfaces import RunBlocking
from diegod.cellruntime.volumes.backups.failures import PROBLEM_CHARACTERS_MAX
from diegod.cellruntime.volumes.manager import CellVolumes
from diegod.cellruntime.volumes.markers import Marker
from diegod.cellruntime.volumes.users import DirectoryKey, DirectoryUsers
from diegod.contracts.backend import BackendError
from diegod.internal.v1.command_pb2 import ReportRefill
from diegod.models.backoff import backoff_s
from diegod.models.backups.volumes import VolumeBackupError
from diegod.models.definitions.volume_locations import recover_command
from diegod.models.errors import DomainError
from diegod.models.hints.invisible_characters import in_one_line
from diegod.v1.record_pb2 import Task, Volume, VolumeFolder
from diegod.v1.volume_pb2 import VolumeStatus

_CHECK_EVERY_S = 1.0
_RETRY_FIRST_S, _RETRY_MAX_S = 10.0, 300.0
#: How many checks the client has to create the task of a refill.
_TASK_CHECKS = 30
_CONCURRENT_MAX = 2
_SCRATCH = "refill"

#: Restores a backup to disk below a scratch directory, and returns the path of its files.
RestoreBackup = Callable[[Volume, VolumeFolder, Path], Awaitable[Path]]

_log = structlog.get_logger("volumes")


class RefillRecords(Protocol):
    """All methods raise DomainError."""

    async def statuses(self) -> Sequence[VolumeStatus]: ...

    async def recent_statuses(self) -> Sequence[VolumeStatus]:
        """Like `statuses`, but the result can be a few seconds old."""

    async def report_refill(self, report: ReportRefill) -> None: ...


class VolumeRefills:
    def __init__(
        self,
        cell_id: str,
        volumes: CellVolumes,
        records: RefillRecords,
        users: DirectoryUsers,
        restore: RestoreBackup,
        run_blocking: RunBlocking,
    ) -> None:
        self._cell_id = cell_id
        self._volumes = volumes
        self._records = records
        self._users = users
        self._restore = restore
        self._run_blocking = run_blocking
        self._slots = asyncio.Semaphore(_CONCURRENT_MAX)
        self._is_inventoried = False
        self._running: dict[tuple[str, int, int], asyncio.Task[None]] = {}

    async def keep(self) -> None:
        """Run until cancelled."""
        async with asyncio.TaskGroup() as group:
            while True:
                await asyncio.sleep(_CHECK_EVERY_S)
                try:
                    await self._check(group)
                except (DomainError, OSError) as error:
                    _log.debug("refills.check_failed", why=str(error))

    async def _check(self, group: asyncio.TaskGroup) -> None:
        statuses = await self._records.recent_statuses()
        await self._stop_users_of_replaced(statuses)
        wanted = {}
        for volume in (each.volume for each in statuses if not each.volume.removing):
            for folder in (each for each in volume.folders if each.HasField("refill")):
                if await self._has_original(folder):
                    await self._report(volume, folder, folder_id=folder.folder_id)
                elif folder.refill.cell_id == self._cell_id:
                    wanted[volume.name, folder.index, folder.move] = volume, folder
        for attempt in sorted(self._running.keys() - wanted):
            self._running.pop(attempt).cancel()
        for attempt in sorted(wanted.keys() - self._running):
            self._running[attempt] = group.create_task(self._refill(*wanted[attempt]))
        if not self._is_inventoried:
            await self._report_missing(statuses)
            self._is_inventoried = True

    async def _report_missing(self, statuses: Sequence[VolumeStatus]) -> None:
        for volume in (each.volume for each in statuses):
            for folder in () if volume.driver or volume.removing else volume.folders:
                is_idle = not (folder.lost or folder.moving_to or folder.HasField("refill"))
                if folder.cell_id == self._cell_id and is_idle:
                    await self._volumes.report_if_missing(volume, folder)

    async def _has_original(self, folder: VolumeFolder) -> bool:
        if folder.cell_id != self._cell_id or folder.refill.replace:
            return False
        try:
            return await self._volumes.data_of(folder.folder_id) is not None
        except BackendError:
            return False

    async def _stop_users_of_replaced(self, recent: Sequence[VolumeStatus]) -> None:
        """Stop the containers that use a replaced directory.

        A cell that was only unreachable still runs instances on the old directory.
        """
        mounts = self._users.mounts()
        if all(map(self._elsewhere(recent).isdisjoint, mounts.values())):
            return
        elsewhere = self._elsewhere(await self._records.statuses())
        for handle, keys in mounts.items():
            if replaced := keys & elsewhere:
                self._users.stop(handle, f"volume {min(replaced)[0]} is now on another cell")

    def _elsewhere(self, statuses: Sequence[VolumeStatus]) -> set[DirectoryKey]:
        return {
            (volume.name, folder.index)
            for volume in (each.volume for each in statuses if each.volume.given_up_indexes)
            for folder in volume.folders
            if folder.cell_id != self._cell_id
        }

    async def _refill(self, volume: Volume, folder: VolumeFolder) -> None:
        failures, reported = 0, folder.refill.problem
        while True:
            try:
                try:
                    await self._report(volume, folder, folder_id=await self._fill(volume, folder))
                except (VolumeBackupError, BackendError, OSError) as error:
                    problem = in_one_line(str(error), PROBLEM_CHARACTERS_MAX)
                    if problem != reported:
                        _log.warning("volume.refill_failed", volume=volume.name, why=problem)
                        await self._report(volume, folder, problem=problem)
                    reported = problem
                    await asyncio.sleep(backoff_s(failures, _RETRY_FIRST_S, _RETRY_MAX_S))
                    failures += 1
                else:
                    _log.info("volume.refilled", volume=volume.name, index=folder.index)
                    return
            except DomainError as error:
                _log.info("volume.refill_delayed", volume=volume.name, why=error.message)
                await asyncio.sleep(2 * _CHECK_EVERY_S)

    async def _fill(self, volume: Volume, folder: VolumeFolder) -> str:
        """Return the id of the new directory, when it is complete and on disk."""
        if folder.refill.task_guid:
            await self._wait_for_task(volume, folder)
        marker = Marker.of(volume, folder.index, folder.folder_id, folder.move)
        folder_id, place, has_data = await self._volumes.copy_of(marker)
        if not has_data and folder.refill.task_guid:
            raise _interrupted(volume, folder, "belongs to an earlier attempt")
        if has_data:
            await self._volumes.keep_copy(folder_id, marker, place / "data")
        else:
            await self._download(volume, folder, place / _SCRATCH, folder_id, marker)
        if folder.refill.replace and self._users.is_mounted((volume.name, folder.index)):
            raise VolumeBackupError("a container is using the volume")
        return folder_id

    async def _download(
        self, volume: Volume, folder: VolumeFolder, scratch: Path, folder_id: str, marker: Marker
    ) -> None:
        clean_up = partial(shutil.rmtree, scratch, ignore_errors=True)
        async with self._slots:
            await self._run_blocking(clean_up)
            try:
                files = await self._restore(volume, folder, scratch)
                data = await self._run_blocking(partial(files.rename, scratch.with_name("data")))
                await self._volumes.keep_copy(folder_id, marker, data)
            finally:
                await self._run_blocking(clean_up)

    async def _wait_for_task(self, volume: Volume, folder: VolumeFolder) -> None:
        checks = 0
        while True:
            statuses = await self._records.recent_statuses()
            tasks = (task for each in statuses for task in each.refill_tasks)
            task = next((each for each in tasks if each.task_guid == folder.refill.task_guid), None)
            if task is None:
                if (checks := checks + 1) > _TASK_CHECKS:
                    raise _interrupted(volume, folder, "does not exist")
            elif task.needs.cell_id != self._cell_id:
                raise _interrupted(volume, folder, "belongs to an earlier attempt")
            elif task.failed:
                raise _interrupted(volume, folder, "failed, as diegod logs shows")
            elif task.state in (Task.COMPLETED, Task.RESOLVING):
                return
            await asyncio.sleep(_CHECK_EVERY_S)

    async def _report(
        self, volume: Volume, folder: VolumeFolder, *, folder_id: str = "", problem: str = ""
    ) -> None:
        report = ReportRefill(name=volume.name, index=folder.index, move=folder.move)
        report.folder_id, report.problem = folder_id, problem
        await self._records.report_refill(report)


def _interrupted(volume: Volume, folder: VolumeFolder, why: str) -> VolumeBackupError:
    again = recover_command(volume, folder.index)
    return VolumeBackupError(f"its task {folder.refill.task_guid} {why}. To try again: {again}")
