"""Backs up this cell's volumes when the BBS reports them as due, or when a member requests it.

Directories that one container writes to are copied in the same pause, so that a database and its
log match. One such group is copied at a time, which limits the disk space and the load. A
replicated directory is read from a snapshot, without a pause.
"""

import asyncio
import errno
import math
import shutil
import tempfile
from collections.abc import AsyncIterator, Callable, Collection, Iterable, Sequence
from contextlib import asynccontextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple, Protocol

import structlog

from diegod.cellruntime.volumes.backups.capture import CaptureResult, VolumeCapture
from diegod.cellruntime.volumes.backups.mirror import DirectoryMirror
from diegod.cellruntime.volumes.backups.refills import PROBLEM_CHARACTERS_MAX, RefillRecords
from diegod.cellruntime.volumes.backups.repository import (
    TOP,
    DomainRepositories,
    DomainRepository,
    IncompleteBackupError,
    MissingRepositoryError,
    NoSpaceError,
)
from diegod.cellruntime.volumes.database_report import read_report
from diegod.cellruntime.volumes.manager import CellVolumes, reject_half_restored
from diegod.cellruntime.volumes.users import DirectoryKey, DirectoryUsers
from diegod.contracts.backend import BackendError
from diegod.database_tools.layout import TABLE_DIRECTORY
from diegod.internal.v1 import volume_backup_pb2 as api
from diegod.internal.v1.command_pb2 import ReportRepository, ReportVolumeBackup
from diegod.models.backups.repositories import (
    REHEARSAL_BYTES_MAX,
    REHEARSE_EVERY_S,
    damage_text,
    mark_unrestorable,
    note_failed_restore,
)
from diegod.models.backups.volumes import OffsiteVolumeError, gets_backups
from diegod.models.errors import DomainError, Reason
from diegod.models.hints.invisible_characters import in_one_line
from diegod.models.replication.text import unavailable_state
from diegod.models.timestamps import nanoseconds
from diegod.restic.errors import ResticError
from diegod.security.identity import Principal
from diegod.status.database_alarms import has_complete_archive
from diegod.v1.record_pb2 import Volume, VolumeBackupState, VolumeFolder
from diegod.v1.volume_pb2 import ListVolumeBackupsReply, VolumeStatus
from diegod.world import Clock

#: In the work directory: the cgroups that are frozen.
PAUSE_RECORD = "paused"
_SERVICE = "diegod.internal.v1.VolumeBackupService"
_CHECK_EVERY_S, _RETRY_S = 5.0, 30.0
_FAILURES = (OffsiteVolumeError, ResticError, BackendError, OSError)

_log = structlog.get_logger("volumes")


class BackupRecords(RefillRecords, Protocol):
    async def report_backup(self, report: ReportVolumeBackup) -> None: ...

    async def report_repository(self, report: ReportRepository) -> None: ...


class _LocalDirectory(NamedTuple):
    volume: Volume
    folder: VolumeFolder
    is_due: bool

    @property
    def identity(self) -> tuple[str, int]:
        return self.folder.folder_id, self.folder.replication.generation

    def result(self, problem: str) -> api.VolumeBackupResult:
        return api.VolumeBackupResult(
            name=self.volume.name, index=self.folder.index, problem=problem
        )


class VolumeBackups:
    def __init__(
        self,
        cell_id: str,
        volumes: CellVolumes,
        records: BackupRecords,
        users: DirectoryUsers,
        repositories: DomainRepositories,
        work_directory: Path,
        pause_max_s: float,
        clock: Clock,
    ) -> None:
        self._cell_id = cell_id
        self._volumes = volumes
        self._records = records
        self._users = users
        self._repositories = repositories
        self._work_directory = work_directory
        self._pause_max_s = pause_max_s
        self._clock = clock
        self._busy = asyncio.Lock()

    def handlers(self) -> dict[str, Callable[..., Any]]:
        return {f"{_SERVICE}/Run": self.run, f"{_SERVICE}/List": self.list_backups}

    async def keep(self) -> None:
        """Run until cancelled."""
        async with self._busy:
            await self._remove_scratch()
        while True:
            await asyncio.sleep(_CHECK_EVERY_S)
            try:
                recent = self._local(await self._records.recent_statuses())
                for key in (key for key, each in recent.items() if each.is_due):
                    await self._back_up_with(key, only_if_due=True)
            except DomainError as error:
                _log.debug("volume.backup_delayed", why=error.message)
                await asyncio.sleep(_RETRY_S)

    async def run(
        self, request: api.RunVolumeBackupsRequest, caller: Principal
    ) -> AsyncIterator[api.VolumeBackupResult]:
        done: set[DirectoryKey] = set()
        checked: set[str] = set()
        for key, directory in self._local(await self._records.statuses()).items():
            if request.verify:
                async with self._busy:
                    problem = await self._verify(key)
                yield directory.result(problem)
            elif key not in done:
                check_now = directory.volume.domain not in checked
                checked.add(directory.volume.domain)
                for result in await self._back_up_with(key, only_if_due=False, check_now=check_now):
                    done.add((result.name, result.index))
                    yield result

    async def list_backups(
        self, request: api.ListCellVolumeBackupsRequest, caller: Principal
    ) -> ListVolumeBackupsReply:
        repository = await self._repositories.open(request.domain)
        try:
            backups = await repository.backups(request.name, request.index)
        except ResticError as error:
            raise DomainError(Reason.RESOURCE_CONFLICT, f"cell {self._cell_id}: {error}") from None
        return ListVolumeBackupsReply(backups=backups)

    def _local(self, statuses: Iterable[VolumeStatus]) -> dict[DirectoryKey, _LocalDirectory]:
        return {
            (each.volume.name, folder.index): _LocalDirectory(
                each.volume, folder, folder.index in each.due_indexes
            )
            for each in statuses
            if gets_backups(each.volume) and not each.volume.removing
            for folder in each.volume.folders
            if folder.cell_id == self._cell_id
            and not (folder.HasField("refill") or folder.moving_to or unavailable_state(folder))
        }

    async def _back_up_with(
        self, key: DirectoryKey, *, only_if_due: bool, check_now: bool = False
    ) -> list[api.VolumeBackupResult]:
        """Back up a directory and those that are written together with it."""
        async with self._busy:
            local = self._local(await self._records.statuses())
            if key not in local or (only_if_due and not local[key].is_due):
                return []
            keys = written_together(key, self._users.mounts(written=True).values()) & local.keys()
            group = [local[each] for each in sorted(keys)]
            repository = await self._repositories.open(local[key].volume.domain)
            damage = ""
            try:
                damage = await self._prepare(repository, group, check_now=check_now)
                states = await self._store(repository, group)
            except _FAILURES as error:
                states = [VolumeBackupState(problem=_problem_of(error))] * len(group)
            pairs = zip(group, states, strict=True)
            return [await self._finish(repository, each, state, damage) for each, state in pairs]

    async def _prepare(
        self, repository: DomainRepository, group: Sequence[_LocalDirectory], *, check_now: bool
    ) -> str:
        """Create the repository, or check and repair it. Return a description of new damage."""
        access = repository.access
        try:
            await repository.create_if_missing()
        except MissingRepositoryError:
            for each in group:
                mark_unrestorable(access.state, each.folder.backup.snapshot_id)
            await self._report_state(repository)
            raise
        checks, directories = access.state.checks, [(d.volume.name, d.folder) for d in group]
        is_damaged = await repository.check(directories, now=check_now)
        if access.state.checks != checks:
            await self._report_state(repository)
        return damage_text(access.state) if is_damaged else ""

    async def _report_state(self, repository: DomainRepository) -> None:
        access = repository.access
        report = ReportRepository(destination_id=access.destination_id, state=access.state)
        await self._records.report_repository(report)

    async def _store(
        self, repository: DomainRepository, group: Sequence[_LocalDirectory]
    ) -> list[VolumeBackupState]:
        async with self._captured(group) as (copies, captured):
            await self._require_unchanged(group)
            states = []
            for (volume, folder, _), copy in zip(group, copies, strict=True):
                reject_half_restored(volume.name, copy)
                snapshot_id = await repository.store(
                    volume.name, folder, copy.parent, consistent=not captured.inconsistency
                )
                state = VolumeBackupState(
                    taken_at=repository.access.now,
                    snapshot_id=snapshot_id,
                    inconsistency=captured.inconsistency,
                    pause_ms=round(captured.pause_s * 1000),
                    destination_id=repository.access.destination_id,
                    cluster_id=repository.access.cluster_id,
                )
                states.append(state)
            return states

    @asynccontextmanager
    async def _captured(
        self, group: Sequence[_LocalDirectory]
    ) -> AsyncIterator[tuple[list[Path], CaptureResult]]:
        """Provide a private copy of each directory during the block."""
        pooled, folder = self._volumes.pooled, group[0].folder
        if pooled is not None and folder.replication.active and len(group) == 1:
            async with pooled.exported(folder) as copy:
                yield [copy], CaptureResult()
            return
        keys = [(each.volume.name, each.folder.index) for each in group]
        record = self._work_directory / PAUSE_RECORD
        pause = partial(self._users.paused, keys, self._pause_max_s, record)
        async with self._scratch() as scratch:
            mirrors = [await self._mirror(each, scratch) for each in group]
            captured = await VolumeCapture(mirrors, pause, self._pause_max_s, self._clock).run()
            yield [each.target for each in mirrors], captured

    async def _require_unchanged(self, group: Sequence[_LocalDirectory]) -> None:
        """Fail if a volume was moved, restored or removed during the backup.

        This cell may then have deleted files during the copy.
        """
        ids = {each.identity for each in self._local(await self._records.statuses()).values()}
        if any(each.identity not in ids for each in group):
            raise OffsiteVolumeError("a volume was moved, restored or removed during the backup")

    async def _mirror(self, directory: _LocalDirectory, scratch: Path) -> DirectoryMirror:
        data = await self._volumes.data_of(directory.folder.folder_id)
        if data is None:
            raise OffsiteVolumeError(f"the data of volume {directory.volume.name} is missing")
        copy = Path(await asyncio.to_thread(tempfile.mkdtemp, dir=scratch))
        mirror = DirectoryMirror(data, copy / TOP, self._repositories.reserve_bytes)
        report = await asyncio.to_thread(read_report, data)
        if has_complete_archive(report, self._clock.wall()):
            mirror.optional = TABLE_DIRECTORY
            if 2 * report.data_bytes > report.disk_free_bytes:
                mirror.omit_optional()
        return mirror

    async def _finish(
        self,
        repository: DomainRepository,
        directory: _LocalDirectory,
        state: VolumeBackupState,
        damage: str,
    ) -> api.VolumeBackupResult:
        name, folder, access = directory.volume.name, directory.folder, repository.access
        state.attempted_at.CopyFrom(access.now)
        if folder.backup.HasField("rehearsed_at") and not state.problem:
            state.rehearsed_at.CopyFrom(folder.backup.rehearsed_at)
        await self._report(directory, state)
        if state.problem:
            _log.warning("volume.backup_failed", volume=name, why=state.problem)
            return directory.result(state.problem)
        _log.info("volume.backed_up", volume=name, index=folder.index, pause_ms=state.pause_ms)
        is_due = abs(access.now.seconds - state.rehearsed_at.seconds) >= REHEARSE_EVERY_S
        was_damaged = access.state.damaged_at.seconds >= state.rehearsed_at.seconds
        try:
            if access.HasField("state") and (is_due or was_damaged):
                with suppress(NoSpaceError):
                    await self._test_restore(repository, directory, state, REHEARSAL_BYTES_MAX)
        except _FAILURES as error:  # the older backups stay
            return directory.result(f"its new backup cannot be restored: {_problem_of(error)}")
        try:
            await repository.remove_expired(name, folder.index, state.snapshot_id)
        except ResticError as error:
            _log.warning("volume.retention_failed", volume=name, why=str(error))
        why = state.inconsistency
        return directory.result(damage or (why and f"its backup is not crash-consistent: {why}"))

    async def _report(self, directory: _LocalDirectory, state: VolumeBackupState) -> None:
        volume, folder, _ = directory
        report = ReportVolumeBackup(name=volume.name, folder_id=folder.folder_id, backup=state)
        report.generation = folder.replication.generation
        await self._records.report_backup(report)

    async def _verify(self, key: DirectoryKey) -> str:
        """Restore the newest backup, and return the problem or ""."""
        directory = self._local(await self._records.statuses()).get(key)
        if directory is None:
            return "it was moved or removed meanwhile"
        volume, folder, _ = directory
        if not folder.backup.snapshot_id:
            return "it has no backup yet"
        if folder.backup.inconsistency:
            return f"its backup is not crash-consistent: {folder.backup.inconsistency}"
        try:
            repository = await self._repositories.open(volume.domain)
            await self._test_restore(repository, directory, folder.backup)
        except _FAILURES as error:
            return _problem_of(error)
        return ""

    async def _test_restore(
        self,
        repository: DomainRepository,
        directory: _LocalDirectory,
        state: VolumeBackupState,
        bytes_max: float = math.inf,
    ) -> None:
        """Restore a backup to a scratch directory, and record the result."""
        access, backup_id = repository.access, state.snapshot_id
        try:
            backups = await repository.backups(directory.volume.name, directory.folder.index)
            backup = next((each for each in backups if each.id.startswith(backup_id)), None)
            if backup is None:
                raise IncompleteBackupError(f"the repository lacks its backup {backup_id}")
            if backup.file_bytes > bytes_max:
                return
            async with self._scratch() as scratch:
                await repository.restore(backup, scratch)
        except (ResticError, IncompleteBackupError) as error:
            _log.warning("volume.rehearsal_failed", volume=directory.volume.name, why=str(error))
            if access.HasField("state"):
                note_failed_restore(access.state, backup_id, nanoseconds(access.now))
                await self._report_state(repository)
            raise
        if access.HasField("state"):
            state.rehearsed_at.CopyFrom(access.now)
            await self._report(directory, state)

    @asynccontextmanager
    async def _scratch(self) -> AsyncIterator[Path]:
        scratch = self._work_directory / "scratch"
        await asyncio.to_thread(scratch.mkdir, mode=0o700, parents=True, exist_ok=True)
        try:
            yield scratch
        finally:
            await self._remove_scratch()

    async def _remove_scratch(self) -> None:
        await asyncio.to_thread(shutil.rmtree, self._work_directory / "scratch", ignore_errors=True)


def written_together(key: DirectoryKey, mounts: Collection[set[DirectoryKey]]) -> set[DirectoryKey]:
    group = {key}
    while more := {each for keys in mounts if keys & group for each in keys} - group:
        group |= more
    return group


def _problem_of(error: Exception) -> str:
    if isinstance(error, OSError) and error.errno == errno.ENOSPC:
        return "its cell lacks the disk space for a temporary copy of the volume"
    if isinstance(error, OSError):  # without the file name, because all users see the status
        return f"cannot copy the volume: {error.strerror}"
    return in_one_line(str(error), PROBLEM_CHARACTERS_MAX)
