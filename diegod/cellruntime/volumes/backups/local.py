"""Takes, thins, reports and restores the backups of volumes on this cell's own disk."""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple, Protocol

import structlog

from diegod.cellruntime.volumes.backups.capture import SETTLE_S, CaptureResult
from diegod.cellruntime.volumes.backups.directories import OwnDirectory
from diegod.cellruntime.volumes.backups.failures import FAILURES, problem_of
from diegod.cellruntime.volumes.backups.fingerprint import Fingerprint, fingerprint
from diegod.cellruntime.volumes.backups.local_repository import LocalRepository
from diegod.cellruntime.volumes.backups.local_space import LocalSpace
from diegod.cellruntime.volumes.backups.private_copies import PrivateCopies
from diegod.cellruntime.volumes.backups.snapshots import (
    IncompleteBackupError,
    require_linux,
    restore_snapshot,
)
from diegod.internal.v1.command_pb2 import ReportLocalBackups
from diegod.models.backups.local import (
    PINNED_MAX,
    due_at,
    expired,
    first_due_at,
    interval_s,
    retry_s,
)
from diegod.models.backups.thinning import DAY_S, HOUR_S, WEEK_S
from diegod.models.backups.volumes import ExcludedVolumeError, VolumeBackupError, source_of
from diegod.models.definitions.volume_locations import generation_of
from diegod.models.timestamps import NS_PER_S, seconds, stamp
from diegod.restic.errors import ResticError
from diegod.v1.record_pb2 import LocalBackups, Volume, VolumeFolder
from diegod.v1.volume_pb2 import VolumeBackup, VolumeStatus
from diegod.world import Clock

_RETAINED_CHECK_S = 60.0

_log = structlog.get_logger("volumes")


class LocalRecords(Protocol):
    async def report_local_backups(self, report: ReportLocalBackups) -> None: ...


class PlannedBackup(NamedTuple):
    directory: OwnDirectory
    repository: LocalRepository
    found: Fingerprint  # from before the capture, so that no later write is overlooked
    started_at: float


@dataclass(frozen=True)
class LocalVolumeBackups:
    cell_id: str
    space: LocalSpace
    copies: PrivateCopies
    records: LocalRecords
    clock: Clock
    started_at: float

    def is_due(self, directory: OwnDirectory, within_s: float = 0.0) -> bool:
        if not (directory.gets_local_backups and self.space.share_percent):
            return False
        found = self.space.find(directory.volume, directory.folder.index)
        first_at = first_due_at(directory.volume, directory.folder, self.started_at)
        wait_s = ((found and found.catalog.due_at) or first_at) - self.clock.wall()
        return wait_s <= within_s or wait_s > DAY_S  # a wrong clock delays no backup

    async def plan(self, group: Sequence[OwnDirectory]) -> list[PlannedBackup]:
        """Return the directories that have changed since their last backup, and that fit."""
        planned, planned_bytes = [], 0
        for directory in group:
            now = self.clock.wall()
            repository = await self.space.open(directory.volume, directory.folder.index)
            catalog = repository.catalog
            try:
                require_linux()
                data, settled_ns = await self.copies.data_of(directory), (now - SETTLE_S) * NS_PER_S
                found = await asyncio.to_thread(fingerprint, data, int(settled_ns))
                if found.digest and found.digest == catalog.fingerprint:
                    catalog.due_at = due_at(directory.volume, directory.folder, now, HOUR_S)
                    catalog.problem, catalog.failing_since = "", 0
                    continue
                size_bytes = found.size_bytes
                planned_bytes += await self.space.make_room(repository, size_bytes, planned_bytes)
                planned.append(PlannedBackup(directory, repository, found, now))
            except FAILURES as error:
                self.note_failure(repository, now, error)
        return planned

    async def store(
        self, planned: PlannedBackup, copy: Path, captured: CaptureResult, taken_at_s: float
    ) -> None:
        """A failure is recorded in the catalog."""
        directory, repository, found, started_at = planned
        catalog, why = repository.catalog, captured.inconsistency
        backup = VolumeBackup(cell_id=self.cell_id, generation=generation_of(directory.folder))
        backup.consistent = not why
        backup.taken_at.CopyFrom(stamp(int(taken_at_s * NS_PER_S)))
        try:
            async with self.space.locked(repository):
                await repository.store(copy.parent, backup)
                catalog.fingerprint = b"" if why else found.digest
                catalog.problem = why and f"its newest local backup is not crash-consistent: {why}"
                wait_s = interval_s(found.size_bytes, found.entries, captured.pause_s)
                wait_s = DAY_S if why else wait_s
                catalog.interval_s, catalog.failing_since = wait_s, 0
                catalog.due_at = due_at(directory.volume, directory.folder, taken_at_s, wait_s)
                await repository.save()
        except FAILURES as error:
            self.note_failure(repository, started_at, error)
            return
        pause_ms = round(captured.pause_s * 1000)
        _log.info("volume.backed_up_locally", volume=catalog.name, pause_ms=pause_ms)

    def note_failure(
        self, repository: LocalRepository, started_at: float, error: Exception
    ) -> None:
        catalog, now, problem = repository.catalog, self.clock.wall(), problem_of(error)
        is_by_design = isinstance(error, ExcludedVolumeError)
        catalog.failing_since = 0 if is_by_design else catalog.failing_since or now
        if problem != catalog.problem:
            _log.warning("volume.local_backup_failed", volume=catalog.name, why=problem)
        catalog.due_at, catalog.problem = now + retry_s(now - started_at), problem
        catalog.fingerprint = b""

    async def pin_newest(self, directory: OwnDirectory, since_s: float) -> VolumeBackup:
        """Exempt the backup with the present files from thinning. Raises VolumeBackupError."""
        repository = await self.space.open(directory.volume, directory.folder.index)
        catalog = repository.catalog
        is_new = catalog.backups and seconds(catalog.backups[-1].taken_at) >= since_s
        if not (is_new or catalog.fingerprint):
            raise VolumeBackupError(catalog.problem or "its cell lacks the disk space for it")
        newest = catalog.backups[-1]
        if newest.id not in catalog.pinned:
            catalog.pinned[:] = [*catalog.pinned, newest.id][-PINNED_MAX:]
            async with self.space.locked(repository):
                await repository.save()
        return newest

    def backups(self, domain: str, volume_id: int, index: int) -> Sequence[VolumeBackup]:
        found = self.space.find(Volume(domain=domain, volume_id=volume_id), index)
        return found.catalog.backups if found else ()

    async def restore(
        self, volume: Volume, folder: VolumeFolder, scratch: Path, reserve_bytes: int
    ) -> Path | None:
        """Restore the backup that `folder.refill` names, if it is a local one."""
        refill, wanted = folder.refill, source_of(volume, folder)
        found = [
            (each, backup)
            for each in self.space.all()
            if (each.catalog.name, each.catalog.index) == wanted
            if each.catalog.domain == volume.domain and refill.snapshot_id
            for backup in each.catalog.backups
            if backup.id.startswith(refill.snapshot_id)
        ]
        if len(found) != 1:
            return None
        ((repository, backup),) = found
        try:
            async with self.space.locked(repository):
                return await restore_snapshot(repository.restic, backup, scratch, reserve_bytes)
        except (ResticError, IncompleteBackupError) as error:
            repository.catalog.state.needs_full_read = True
            raise VolumeBackupError(str(error)) from None

    async def tend(self, statuses: Sequence[VolumeStatus]) -> None:
        """Thin, check and report each repository. Raises DomainError."""
        by_id = {each.volume.volume_id: each for each in statuses}
        for repository in self.space.all():
            if self.space.is_in_use(repository):
                continue
            status = by_id.get(repository.catalog.volume_id, VolumeStatus())
            if await self._is_obsolete(repository, status):
                await self.space.remove(repository)
            else:
                await self._thin(repository)
        for status in statuses:
            await self.report(status.volume)

    async def _is_obsolete(self, repository: LocalRepository, status: VolumeStatus) -> bool:
        """The backups outlive a move or a removal by a week, but not the deletion of the files."""
        catalog, volume, now = repository.catalog, status.volume, self.clock.wall()
        is_listed = volume.domain == catalog.domain and bool(volume.name)
        here = (each.index for each in volume.folders if each.cell_id == self.cell_id)
        is_used = is_listed and status.gets_local_backups and catalog.index in here
        before = catalog.name, catalog.unused_since
        catalog.name = volume.name if is_listed else catalog.name
        catalog.unused_since = 0.0 if is_used else catalog.unused_since or now
        if before != (catalog.name, catalog.unused_since):
            with suppress(OSError):
                await repository.save()
        if not self.space.share_percent or now - (catalog.unused_since or now) >= WEEK_S:
            return True
        if is_listed or abs(now - repository.retained_at) < _RETAINED_CHECK_S:
            return False
        repository.retained_at = now
        return not await self.copies.volumes.is_retained(catalog.volume_id)

    async def _thin(self, repository: LocalRepository) -> None:
        catalog, now, state = repository.catalog, self.clock.wall(), repository.catalog.state
        if abs(now - repository.failed_at) < HOUR_S:
            return
        old = expired(catalog.backups, catalog.pinned, now)
        is_check_due = state.needs_full_read or abs(now - seconds(state.checked_at)) >= DAY_S
        is_check_due &= bool(catalog.backups)
        try:
            async with self.space.locked(repository):
                if is_check_due and (damaged := await repository.check(int(now * NS_PER_S))):
                    catalog.damaged_at = now
                    old, catalog.due_at, catalog.fingerprint = old | damaged, now, b""
                    _log.warning("volume.local_backups_damaged", volume=catalog.name)
                if old or catalog.is_untidy:
                    await self.space.forget(repository, old)
                elif is_check_due:
                    await repository.save()
        except FAILURES as error:
            repository.failed_at = now
            _log.warning("volume.retention_failed", volume=catalog.name, why=str(error))

    async def report(self, volume: Volume) -> None:
        known = {each.index: each for each in volume.local_backups if each.cell_id == self.cell_id}
        own = (each.index for each in volume.folders if each.cell_id == self.cell_id)
        for index in sorted({*known, *own}):
            empty = LocalBackups(cell_id=self.cell_id, index=index)
            found, reported = self.space.find(volume, index), known.get(index, empty)
            summary = found.summary(reported, self.clock.wall()) if found else empty
            if summary != reported:
                report = ReportLocalBackups(name=volume.name, volume_id=volume.volume_id)
                report.backups.CopyFrom(summary)
                await self.records.report_local_backups(report)
