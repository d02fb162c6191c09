"""Stores, lists and restores the backups of volumes in their domain's off-site repository.

The agent runs restic itself, so no container, secret or task log contains the credentials.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterable
from dataclasses import replace
from pathlib import Path

from diegod.cellruntime.volumes.backups.snapshots import (
    IncompleteBackupError,
    backup_of,
    require_linux,
    restore_snapshot,
    store_snapshot,
)
from diegod.internal.v1.volume_backup_pb2 import OpenVolumeRepositoryReply as Access
from diegod.internal.v1.volume_backup_pb2 import OpenVolumeRepositoryRequest as Request
from diegod.models.backups.policy import BackupPolicy
from diegod.models.backups.volumes import (
    SHORT_ID_DIGITS,
    VolumeBackupError,
    choose,
    expired,
    source_of,
)
from diegod.models.definitions.volume_locations import generation_of
from diegod.models.timestamps import nanoseconds
from diegod.restic.checks import check_and_repair
from diegod.restic.errors import ResticError, ResticFault
from diegod.restic.runner import Restic
from diegod.v1.record_pb2 import Volume, VolumeFolder
from diegod.v1.volume_pb2 import VolumeBackup

_CREATE_POLL_S, _CREATE_POLLS = 3.0, 20
#: Retention needs an exclusive lock. If other backups hold theirs, the next backup tries again.
_RETENTION_LOCK_WAIT_S = 60.0

OpenRepository = Callable[[Request], Awaitable[Access]]


class MissingRepositoryError(VolumeBackupError):
    """The repository has had backups, so a new one would hide their loss."""


class DomainRepositories:
    """`reserve_bytes` of the disk stay free during a restore."""

    def __init__(self, request: OpenRepository, cache: Path, reserve_bytes: int) -> None:
        self.request = request
        self.cache = cache
        self.reserve_bytes = reserve_bytes

    async def open(self, domain: str) -> "DomainRepository":
        return DomainRepository(self, domain, await self.request(Request(domain=domain)))

    async def restore(self, volume: Volume, folder: VolumeFolder, scratch: Path) -> Path:
        """Implements `refills.RestoreBackup`."""
        repository = await self.open(volume.domain)
        try:
            return await repository.restore_for(volume, folder, scratch)
        except ResticError as error:
            raise VolumeBackupError(str(error)) from None


class DomainRepository:
    """The methods raise ResticError, VolumeBackupError, OSError and DomainError."""

    def __init__(self, owner: DomainRepositories, domain: str, access: Access) -> None:
        self.access = access
        self._owner = owner
        self._domain = domain
        self._restic = Restic(access.repository, owner.cache)

    async def create_if_missing(self) -> None:
        require_linux()
        for _ in range(_CREATE_POLLS):
            try:
                return await self._restic.open()
            except ResticError as error:
                if error.fault is not ResticFault.NO_REPOSITORY:
                    raise
            if self.access.must_exist:
                raise MissingRepositoryError(
                    f"the repository domain-{self._domain} no longer exists. Mount its storage. If "
                    "it is permanently lost, run diegod backup setup to start a new one"
                )
            if await self._claim(Request.CREATE):
                return await self._restic.create_if_missing()
            await asyncio.sleep(_CREATE_POLL_S)
        return await self._restic.open()

    async def check(self, directories: Iterable[tuple[str, VolumeFolder]], *, now: bool) -> bool:
        """Update `access.state` if a check is due. Return whether it has found new damage."""
        before = self.access.state
        recorded = [
            (name, folder)
            for name, folder in directories
            if folder.backup.destination_id == self.access.destination_id
        ]
        missing = [f.backup.snapshot_id for name, f in recorded if await self._lacks(name, f)]
        is_marked = any(folder.backup.snapshot_id in before.damaged_ids for _, folder in recorded)
        if not (now or self.access.is_check_due or missing or is_marked):
            return False
        after = await check_and_repair(self._restic, before, nanoseconds(self.access.now), missing)
        is_damaged = after.damaged_at != before.damaged_at
        self.access.state.CopyFrom(after)
        return is_damaged

    async def _lacks(self, name: str, folder: VolumeFolder) -> bool:
        """Whether the repository has neither the recorded backup nor a newer one.

        After a restore of the BBS, the recorded backup may have expired in favour of others.
        """
        backup = folder.backup
        return not any(
            each.id.startswith(backup.snapshot_id)
            or each.taken_at.seconds > backup.taken_at.seconds
            for each in await self.backups(name, folder.index)
        )

    async def store(self, name: str, folder: VolumeFolder, copy: Path, *, consistent: bool) -> str:
        """Back up `copy`/TOP, and return the snapshot's id."""
        backup = VolumeBackup(cluster_id=self.access.cluster_id, generation=generation_of(folder))
        backup.consistent = consistent
        await store_snapshot(self._restic, f"{name}/{folder.index}", copy, backup)
        return backup.id

    async def backups(self, name: str, index: int) -> list[VolumeBackup]:
        """Return the backups of a directory, oldest first."""
        if not self.access.repository.address:
            return []
        await self._restic.open()  # only this call has a timeout
        return [*map(backup_of, await self._restic.snapshots(f"--host={name}/{index}"))]

    async def remove_expired(self, name: str, index: int, new_id: str) -> None:
        policy = BackupPolicy(keep=self.access.keep, keep_weekly=self.access.keep_weekly)
        damaged = self.access.state.damaged_ids
        if ids := expired(await self.backups(name, index), new_id, policy, damaged):
            restic = replace(self._restic, lock_wait_s=_RETENTION_LOCK_WAIT_S)
            await restic.run("forget", *ids)
            if not damaged and await self._claim(Request.PRUNE):  # damage would fail it
                await restic.run("prune")

    async def restore_for(self, volume: Volume, folder: VolumeFolder, scratch: Path) -> Path:
        """Restore the backup that `folder.refill` selects, and return the path of its files."""
        require_linux()
        try:
            backups = await self.backups(*source_of(volume, folder))
        except ResticError as error:
            if error.fault is not ResticFault.NO_REPOSITORY or folder.backup.snapshot_id:
                raise
            backups = []
        while True:
            backup = choose(backups, volume, folder, self.access.cluster_id)
            try:
                return await self.restore(backup, scratch)
            except IncompleteBackupError:
                was_reported = backup.id[:SHORT_ID_DIGITS] == folder.backup.snapshot_id
                if was_reported or folder.refill.snapshot_id:
                    raise
                backups.remove(backup)

    async def restore(self, backup: VolumeBackup, scratch: Path) -> Path:
        return await restore_snapshot(self._restic, backup, scratch, self._owner.reserve_bytes)

    async def _claim(self, claim: "Request.Claim.ValueType") -> bool:
        return (await self._owner.request(Request(domain=self._domain, claim=claim))).is_granted
