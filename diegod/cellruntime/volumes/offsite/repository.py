"""Stores, lists and restores the backups of volumes in their domain's off-site repository.

The agent runs restic itself, so no container, secret or task log contains the credentials.
"""

import asyncio
import os
import stat
import sys
import tempfile
from collections.abc import Awaitable, Callable
from dataclasses import replace
from pathlib import Path

from diegod.cellruntime.layers.seeding import sync_file_system
from diegod.internal.v1.volume_backup_pb2 import OpenVolumeRepositoryReply as Access
from diegod.internal.v1.volume_backup_pb2 import OpenVolumeRepositoryRequest as Request
from diegod.models.backups.policy import BackupPolicy
from diegod.models.backups.volumes import SHORT_ID_DIGITS, OffsiteVolumeError, choose, expired
from diegod.models.definitions.volume_places import generation_of
from diegod.models.timestamps import NS_PER_S, stamp
from diegod.restic.errors import ResticError, ResticFault
from diegod.restic.runner import Restic, ResticSnapshot
from diegod.v1.record_pb2 import Volume, VolumeFolder
from diegod.v1.volume_pb2 import VolumeBackup

#: The only top-level directory of a snapshot. It has the owner and the mode of the volume's root.
TOP = "volume"
_CREATE_POLL_S, _CREATE_POLLS = 3.0, 20
#: Retention needs an exclusive lock. If other backups hold theirs, the next backup tries again.
_RETENTION_LOCK_WAIT_S = 60.0

OpenRepository = Callable[[Request], Awaitable[Access]]


class IncompleteBackupError(OffsiteVolumeError):
    """restic stores a snapshot even if its files are deleted while it reads them."""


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
            raise OffsiteVolumeError(str(error)) from None


class DomainRepository:
    """The methods raise ResticError, OffsiteVolumeError, OSError and DomainError."""

    def __init__(self, owner: DomainRepositories, domain: str, access: Access) -> None:
        self.access = access
        self._owner = owner
        self._domain = domain
        self._restic = Restic(access.repository, owner.cache)

    async def create_if_missing(self) -> None:
        _require_linux()
        for _ in range(_CREATE_POLLS):
            try:
                return await self._restic.open()
            except ResticError as error:
                if error.fault is not ResticFault.NO_REPOSITORY:
                    raise
            if await self._claim(Request.CREATE):
                return await self._restic.create_if_missing()
            await asyncio.sleep(_CREATE_POLL_S)
        return await self._restic.open()

    async def store(self, name: str, folder: VolumeFolder, copy: Path, *, consistent: bool) -> str:
        """Back up `copy`/TOP, and return the snapshot's id."""
        entries, file_bytes = await asyncio.to_thread(_measure, copy / TOP)
        tags = {
            "cluster": self.access.cluster_id,
            "generation": generation_of(folder),
            "consistent": "yes" if consistent else "no",
            "entries": entries,
            "bytes": file_bytes,
        }
        host = f"--host={name}/{folder.index}"
        return await self._restic.back_up(copy, [f"{k}={v}" for k, v in tags.items()], host)

    async def backups(self, name: str, index: int) -> list[VolumeBackup]:
        """Return the backups of a directory, oldest first."""
        if not self.access.repository.address:
            return []
        await self._restic.open()  # only this call has a timeout
        return [*map(_backup_of, await self._restic.snapshots(f"--host={name}/{index}"))]

    async def remove_expired(self, name: str, index: int, new_id: str) -> None:
        policy = BackupPolicy(keep=self.access.keep, keep_weekly=self.access.keep_weekly)
        if ids := expired(await self.backups(name, index), new_id, policy):
            restic = replace(self._restic, lock_wait_s=_RETENTION_LOCK_WAIT_S)
            await restic.run("forget", *ids)
            if await self._claim(Request.PRUNE):
                await restic.run("prune")

    async def restore_for(self, volume: Volume, folder: VolumeFolder, scratch: Path) -> Path:
        """Restore the backup that `folder.refill` selects, and return the path of its files."""
        _require_linux()
        try:
            backups = await self.backups(volume.name, folder.index)
        except ResticError as error:
            if error.fault is not ResticFault.NO_REPOSITORY or folder.backup.snapshot_id:
                raise
            backups = []
        while True:
            backup = choose(backups, volume, folder, self.access.cluster_id)
            try:
                return await self._restore(backup, scratch)
            except IncompleteBackupError:
                was_reported = backup.id[:SHORT_ID_DIGITS] == folder.backup.snapshot_id
                if was_reported or folder.refill.snapshot_id:
                    raise
                backups.remove(backup)

    async def _restore(self, backup: VolumeBackup, scratch: Path) -> Path:
        target = await asyncio.to_thread(self._create_target, scratch, backup.file_bytes)
        # Without a lock, so that a lost machine's lock causes no delay. --verify detects damage.
        await self._restic.run("restore", backup.id, "--no-lock", "--verify", f"--target={target}")
        files = target / TOP
        if await asyncio.to_thread(_measure, files) != (backup.entries, backup.file_bytes):
            raise IncompleteBackupError(f"backup {backup.id[:SHORT_ID_DIGITS]} is incomplete")
        await asyncio.to_thread(sync_file_system, files)
        return files

    def _create_target(self, scratch: Path, needed_bytes: int) -> Path:
        """The name is unique, because the restic of a killed agent may still be writing."""
        scratch.mkdir(mode=0o700, parents=True, exist_ok=True)
        space = os.statvfs(scratch)
        if space.f_bavail * space.f_frsize - self._owner.reserve_bytes < needed_bytes:
            needed_mb = (needed_bytes + self._owner.reserve_bytes) >> 20
            raise OffsiteVolumeError(f"the cell needs {needed_mb} MB of free disk space for it")
        return Path(tempfile.mkdtemp(dir=scratch))

    async def _claim(self, claim: "Request.Claim.ValueType") -> bool:
        return (await self._owner.request(Request(domain=self._domain, claim=claim))).is_granted


def _require_linux() -> None:
    if sys.platform != "linux":
        raise OffsiteVolumeError("only cells on Linux can use off-site backups")


def _backup_of(snapshot: ResticSnapshot) -> VolumeBackup:
    def number(name: str) -> int:
        text = snapshot.value(name)
        return int(text) if text.isdecimal() and len(text) < 20 else 0

    return VolumeBackup(
        id=snapshot.id,
        taken_at=stamp(int(snapshot.taken_at_s * NS_PER_S)),
        cluster_id=snapshot.value("cluster"),
        generation=snapshot.value("generation"),
        consistent=snapshot.value("consistent") == "yes",
        entries=number("entries"),
        file_bytes=number("bytes"),
    )


def _measure(directory: Path) -> tuple[int, int]:
    """Return the number of entries and the size of the files. A missing directory has -1."""
    if directory.is_symlink() or not directory.is_dir():
        return -1, 0
    entries = file_bytes = 0
    for parent, directories, files in os.walk(directory):
        entries += len(directories) + len(files)
        found = (os.lstat(f"{parent}/{name}") for name in files)
        file_bytes += sum(each.st_size for each in found if stat.S_ISREG(each.st_mode))
    return entries, file_bytes
