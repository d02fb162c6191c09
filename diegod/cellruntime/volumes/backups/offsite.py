"""The steps of an off-site backup of volumes: check the repository, store, rehearse, and report."""

import math
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Protocol

import structlog

from diegod.cellruntime.volumes.backups.capture import CaptureResult
from diegod.cellruntime.volumes.backups.directories import OwnDirectory
from diegod.cellruntime.volumes.backups.failures import FAILURES, problem_of
from diegod.cellruntime.volumes.backups.private_copies import PrivateCopies
from diegod.cellruntime.volumes.backups.repository import DomainRepository, MissingRepositoryError
from diegod.cellruntime.volumes.backups.snapshots import IncompleteBackupError, NoSpaceError
from diegod.internal.v1.command_pb2 import ReportRepository, ReportVolumeBackup
from diegod.models.backups.repositories import (
    REHEARSAL_BYTES_MAX,
    REHEARSE_EVERY_S,
    damage_text,
    mark_unrestorable,
    note_failed_restore,
)
from diegod.models.timestamps import nanoseconds
from diegod.restic.errors import ResticError
from diegod.v1.record_pb2 import VolumeBackupState

_log = structlog.get_logger("volumes")


class OffsiteRecords(Protocol):
    async def report_backup(self, report: ReportVolumeBackup) -> None: ...

    async def report_repository(self, report: ReportRepository) -> None: ...


@dataclass
class OffsiteBackup:
    """One backup or rehearsal with a domain's repository."""

    repository: DomainRepository
    records: OffsiteRecords
    copies: PrivateCopies
    _damage: str = ""

    async def prepare(self, group: Sequence[OwnDirectory], *, check_now: bool) -> None:
        """Create the repository, or check and repair it."""
        access = self.repository.access
        try:
            await self.repository.create_if_missing()
        except MissingRepositoryError:
            for each in group:
                mark_unrestorable(access.state, each.folder.backup.snapshot_id)
            await self._report_state()
            raise
        checks, directories = access.state.checks, [(d.volume.name, d.folder) for d in group]
        is_damaged = await self.repository.check(directories, now=check_now)
        if access.state.checks != checks:
            await self._report_state()
        self._damage = damage_text(access.state) if is_damaged else ""

    async def store(
        self, directory: OwnDirectory, copy: Path, captured: CaptureResult
    ) -> VolumeBackupState:
        name, access = directory.volume.name, self.repository.access
        snapshot_id = await self.repository.store(
            name, directory.folder, copy.parent, consistent=not captured.inconsistency
        )
        return VolumeBackupState(
            taken_at=access.now,
            snapshot_id=snapshot_id,
            inconsistency=captured.inconsistency,
            pause_ms=round(captured.pause_s * 1000),
            destination_id=access.destination_id,
            cluster_id=access.cluster_id,
        )

    async def finish(self, directory: OwnDirectory, state: VolumeBackupState) -> str:
        """Record the result, delete expired backups, and return the problem or ""."""
        name, folder, access = directory.volume.name, directory.folder, self.repository.access
        state.attempted_at.CopyFrom(access.now)
        if folder.backup.HasField("rehearsed_at") and not state.problem:
            state.rehearsed_at.CopyFrom(folder.backup.rehearsed_at)
        await self._report(directory, state)
        if state.problem:
            _log.warning("volume.backup_failed", volume=name, why=state.problem)
            return state.problem
        _log.info("volume.backed_up", volume=name, index=folder.index, pause_ms=state.pause_ms)
        is_due = abs(access.now.seconds - state.rehearsed_at.seconds) >= REHEARSE_EVERY_S
        was_damaged = access.state.damaged_at.seconds >= state.rehearsed_at.seconds
        try:
            if access.HasField("state") and (is_due or was_damaged):
                with suppress(NoSpaceError):
                    await self._test_restore(directory, state, REHEARSAL_BYTES_MAX)
        except FAILURES as error:  # the older backups stay
            return f"its new backup cannot be restored: {problem_of(error)}"
        try:
            await self.repository.remove_expired(name, folder.index, state.snapshot_id)
        except ResticError as error:
            _log.warning("volume.retention_failed", volume=name, why=str(error))
        why = state.inconsistency
        return self._damage or (why and f"its backup is not crash-consistent: {why}")

    async def verify(self, directory: OwnDirectory) -> str:
        """Restore the newest backup, and return the problem or ""."""
        backup = directory.folder.backup
        if not backup.snapshot_id:
            return "it has no backup yet"
        if backup.inconsistency:
            return f"its backup is not crash-consistent: {backup.inconsistency}"
        try:
            await self._test_restore(directory, backup)
        except FAILURES as error:
            return problem_of(error)
        return ""

    async def _test_restore(
        self, directory: OwnDirectory, state: VolumeBackupState, bytes_max: float = math.inf
    ) -> None:
        """Restore a backup to a scratch directory, and record the result."""
        access, backup_id = self.repository.access, state.snapshot_id
        try:
            backups = await self.repository.backups(*directory.key)
            backup = next((each for each in backups if each.id.startswith(backup_id)), None)
            if backup is None:
                raise IncompleteBackupError(f"the repository lacks its backup {backup_id}")
            if backup.file_bytes > bytes_max:
                return
            async with self.copies.scratch() as scratch:
                await self.repository.restore(backup, scratch)
        except (ResticError, IncompleteBackupError) as error:
            _log.warning("volume.rehearsal_failed", volume=directory.volume.name, why=str(error))
            if access.HasField("state"):
                note_failed_restore(access.state, backup_id, nanoseconds(access.now))
                await self._report_state()
            raise
        if access.HasField("state"):
            state.rehearsed_at.CopyFrom(access.now)
            await self._report(directory, state)

    async def _report(self, directory: OwnDirectory, state: VolumeBackupState) -> None:
        name, folder = directory.volume.name, directory.folder
        report = ReportVolumeBackup(name=name, folder_id=folder.folder_id, backup=state)
        report.generation = folder.replication.generation
        await self.records.report_backup(report)

    async def _report_state(self) -> None:
        access = self.repository.access
        report = ReportRepository(destination_id=access.destination_id, state=access.state)
        await self.records.report_repository(report)
