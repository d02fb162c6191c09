"""Backs up this cell's volumes when they are due, or when a member requests it.

One capture serves the local and the off-site repository. One group of directories is captured at a
time, which limits the disk space and the load.
"""

import asyncio
import errno
from collections.abc import AsyncIterator, Callable, Coroutine, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, Protocol, TypeVar

import structlog

from diegod.cellruntime.volumes.backups.directories import (
    OwnDirectory,
    own_directories,
    written_together,
)
from diegod.cellruntime.volumes.backups.failures import FAILURES, problem_of
from diegod.cellruntime.volumes.backups.local import LocalVolumeBackups, PlannedBackup
from diegod.cellruntime.volumes.backups.offsite import OffsiteBackup, OffsiteRecords
from diegod.cellruntime.volumes.backups.refills import RefillRecords
from diegod.cellruntime.volumes.backups.repository import DomainRepositories
from diegod.cellruntime.volumes.manager import reject_half_restored
from diegod.cellruntime.volumes.users import DirectoryKey
from diegod.internal.v1 import volume_backup_pb2 as api
from diegod.models.backups.thinning import HOUR_S
from diegod.models.backups.volumes import VolumeBackupError
from diegod.models.errors import DomainError, Reason
from diegod.restic.errors import ResticError
from diegod.security.identity import Principal
from diegod.v1.record_pb2 import Volume, VolumeBackupState, VolumeFolder
from diegod.v1.volume_pb2 import BackUpVolumeRequest, ListVolumeBackupsReply, VolumeBackup

_SERVICE = "diegod.internal.v1.VolumeBackupService"
_CHECK_EVERY_S, _RETRY_S, _SPACE_EVERY_S = 5.0, 30.0, 1.0
#: A local backup that is due this soon shares an off-site backup's capture, or another local one's.
_WITH_OFFSITE_S, _WITH_LOCAL_S = 6 * HOUR_S, HOUR_S / 2

T = TypeVar("T")
_log = structlog.get_logger("volumes")


class BackupRecords(RefillRecords, OffsiteRecords, Protocol): ...


class VolumeBackups:
    def __init__(
        self, local: LocalVolumeBackups, repositories: DomainRepositories, records: BackupRecords
    ) -> None:
        self.local = local
        self._copies = local.copies
        self._repositories = repositories
        self._records = records
        self._busy = asyncio.Lock()
        #: The work that uses the scratch directory now, and whether it stores a local backup.
        self._attempt: asyncio.Task[Any] | None = None
        self._is_local_attempt = False

    def handlers(self) -> dict[str, Callable[..., Any]]:
        return {
            f"{_SERVICE}/Run": self.run,
            f"{_SERVICE}/List": self.list_backups,
            f"{_SERVICE}/BackUp": self.back_up,
        }

    async def keep(self) -> None:
        """Run until cancelled."""
        async with self._busy:
            await self._copies.remove_scratch()
        while True:
            await asyncio.sleep(_CHECK_EVERY_S)
            try:
                await self.run_due()
            except DomainError as error:
                _log.debug("volume.backup_delayed", why=error.message)
                await asyncio.sleep(_RETRY_S)

    async def run_due(self) -> None:
        statuses = await self._records.recent_statuses()
        for key, each in own_directories(statuses, self.local.cell_id).items():
            if each.is_due or self.local.is_due(each):
                await self._back_up_if_due(key)
        await self.local.tend(await self._records.recent_statuses())

    async def keep_space(self) -> None:
        """Run until cancelled. It needs no BBS, which rejects writes when its disk is full."""
        space = self.local.space
        while True:
            await asyncio.sleep(_SPACE_EVERY_S)
            try:
                if self._attempt is None and space.size_bytes():
                    await space.enforce_share()
                elif self._is_local_attempt and space.free_bytes() < space.floor_bytes:
                    await self.free_space(space.floor_bytes)
            except OSError as error:
                _log.warning("disk.cleanup_failed", why=str(error))

    async def free_space(self, wanted_bytes: int) -> None:
        """Give up the backup in progress, and then delete local backups."""
        if (attempt := self._attempt) is not None:
            attempt.cancel()
            await asyncio.wait([attempt])
        await self.local.space.free_space(wanted_bytes)

    async def restore(self, volume: Volume, folder: VolumeFolder, scratch: Path) -> Path:
        """Implements `refills.RestoreBackup`."""
        files = await self.local.restore(volume, folder, scratch, self._repositories.reserve_bytes)
        return files or await self._repositories.restore(volume, folder, scratch)

    async def run(
        self, request: api.RunVolumeBackupsRequest, caller: Principal
    ) -> AsyncIterator[api.VolumeBackupResult]:
        done: set[DirectoryKey] = set()
        checked: set[str] = set()
        for key, directory in (await self._directories()).items():
            if request.verify:
                yield directory.result(await self._verify(key))
            elif request.only_local:
                try:
                    await self._back_up_now(key)
                    yield directory.result("")
                except FAILURES as error:
                    yield directory.result(problem_of(error))
            elif key not in done:
                async with self._busy:
                    group = await self._group_of(key)
                    check_now = directory.volume.domain not in checked
                    results = await self._back_up_offsite(group, check_now=check_now)
                checked.add(directory.volume.domain)
                for result in results:
                    done.add((result.name, result.index))
                    yield result

    async def back_up(
        self, request: BackUpVolumeRequest, caller: Principal
    ) -> AsyncIterator[VolumeBackup]:
        try:
            backup = await self._back_up_now((request.name, request.index))
        except FAILURES as error:
            why = f"volume {request.name} was not backed up: {problem_of(error)}"
            raise DomainError(Reason.RESOURCE_CONFLICT, why) from None
        yield backup

    async def list_backups(
        self, request: api.ListCellVolumeBackupsRequest, caller: Principal
    ) -> ListVolumeBackupsReply:
        if volume_id := request.local_volume_id:
            found = self.local.backups(request.domain, volume_id, request.index)
            return ListVolumeBackupsReply(backups=found)
        repository = await self._repositories.open(request.domain)
        try:
            backups = await repository.backups(request.name, request.index)
        except ResticError as error:
            why = f"cell {self.local.cell_id}: {error}"
            raise DomainError(Reason.RESOURCE_CONFLICT, why) from None
        return ListVolumeBackupsReply(backups=backups)

    async def _directories(self) -> dict[DirectoryKey, OwnDirectory]:
        return own_directories(await self._records.statuses(), self.local.cell_id)

    async def _group_of(self, key: DirectoryKey) -> list[OwnDirectory]:
        """Return a directory and those that are written together with it."""
        own = await self._directories()
        keys = written_together(key, self._copies.users.mounts(written=True).values())
        return [own[each] for each in sorted(keys & own.keys())] if key in own else []

    async def _back_up_if_due(self, key: DirectoryKey) -> None:
        async with self._busy:
            group = await self._group_of(key)
            if any(each.key == key and each.is_due for each in group):
                await self._back_up_offsite(group, check_now=False)
            elif any(each.key == key and self.local.is_due(each) for each in group):
                await self._back_up_locally(
                    [x for x in group if self.local.is_due(x, _WITH_LOCAL_S)]
                )

    async def _back_up_now(self, key: DirectoryKey) -> VolumeBackup:
        if not self.local.space.share_percent:
            raise VolumeBackupError("its cell has local backups turned off")
        async with self._busy:
            started_at, directory = self.local.clock.wall(), (await self._directories()).get(key)
            if directory is None or not directory.gets_local_backups:
                raise VolumeBackupError("it is being moved, restored or removed")
            await self._back_up_locally([directory])
            backup = await self.local.pin_newest(directory, started_at)
        with suppress(DomainError):  # the next pass reports it
            await self.local.report(directory.volume)
        return backup

    async def _back_up_locally(self, group: Sequence[OwnDirectory]) -> None:
        if planned := await self.local.plan(group):
            with suppress(*FAILURES):  # the catalog has it
                await self._store([each.directory for each in planned], planned, None)

    async def _back_up_offsite(
        self, group: Sequence[OwnDirectory], *, check_now: bool
    ) -> list[api.VolumeBackupResult]:
        if not group:
            return []
        offsite = await self._open_offsite(group[0])
        try:
            await offsite.prepare(group, check_now=check_now)
            copy_bytes = sum(each.folder.used_mb for each in group if each.gets_local_backups) << 20
            await self.local.space.free_space_if_enough(
                copy_bytes + self._repositories.reserve_bytes
            )
            planned = await self.local.plan(
                [x for x in group if self.local.is_due(x, _WITH_OFFSITE_S)]
            )
            states = await self._store(group, planned, offsite)
        except FAILURES as error:
            states = [VolumeBackupState(problem=problem_of(error))] * len(group)
        pairs = zip(group, states, strict=True)
        return [each.result(await self._rehearse(offsite.finish(each, x))) for each, x in pairs]

    async def _store(
        self,
        group: Sequence[OwnDirectory],
        planned: Sequence[PlannedBackup],
        offsite: OffsiteBackup | None,
    ) -> list[VolumeBackupState]:
        """Capture the group, and store the planned local backups and the off-site ones."""
        pending = {each.directory.key: each for each in planned}
        reserve = self._repositories.reserve_bytes if offsite else self.local.space.floor_bytes

        async def capture_and_store() -> list[VolumeBackupState]:
            async with self._copies.captured(group, reserve) as (copies, captured):
                taken_at_s = self.local.clock.wall()
                await self._require_unchanged(group)
                pairs = list(zip(group, copies, strict=True))
                for directory, copy in pairs:
                    reject_half_restored(directory.volume.name, copy)
                    if directory.key in pending:
                        await self.local.store(pending[directory.key], copy, captured, taken_at_s)
                        del pending[directory.key]
                self._is_local_attempt = False
                return [await offsite.store(*each, captured) for each in pairs] if offsite else []

        try:
            return await self._run(capture_and_store(), is_local=bool(planned))
        except FAILURES as error:
            for each in pending.values():
                self.local.note_failure(each.repository, each.started_at, error)
            raise

    async def _rehearse(self, work: Coroutine[Any, Any, str]) -> str:
        try:
            return await self._run(work)
        except OSError as error:
            return problem_of(error)

    async def _run(self, work: Coroutine[Any, Any, T], *, is_local: bool = False) -> T:
        """Run work that uses the scratch directory. Raises OSError if it had to give way."""
        attempt = asyncio.create_task(work)
        self._attempt, self._is_local_attempt = attempt, is_local
        try:
            await asyncio.wait([attempt])
        finally:
            attempt.cancel()
            await asyncio.wait([attempt])
            self._attempt, self._is_local_attempt = None, False
        if attempt.cancelled():
            raise OSError(errno.ENOSPC, "the disk is full")
        return attempt.result()

    async def _require_unchanged(self, group: Sequence[OwnDirectory]) -> None:
        """Fail if a volume was moved, restored or removed during the backup.

        This cell may then have deleted files during the copy.
        """
        ids = {each.identity for each in (await self._directories()).values()}
        if any(each.identity not in ids for each in group):
            raise VolumeBackupError("a volume was moved, restored or removed during the backup")

    async def _verify(self, key: DirectoryKey) -> str:
        async with self._busy:
            directory = (await self._directories()).get(key)
            if directory is None:
                return "it was moved or removed meanwhile"
            return await self._rehearse((await self._open_offsite(directory)).verify(directory))

    async def _open_offsite(self, directory: OwnDirectory) -> OffsiteBackup:
        repository = await self._repositories.open(directory.volume.domain)
        return OffsiteBackup(repository, self._records, self._copies)
