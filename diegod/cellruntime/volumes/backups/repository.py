"""Stores, lists and restores the backups of volumes in their domain's off-site repository.

The agent runs restic itself, so no container, secret or task log contains the credentials.
"""

import asyncio
import os
import stat
import sys
import tempfile
from collections.abc import Awaitable, Callable, Iterable
from dataclasses import replace
from pathlib import Path

from diegod.cellruntime.layers.seeding import sync_file_system
from diegod.cellruntime.volumes.backups.sparse_files import dig_holes
from diegod.internal.v1.volume_backup_pb2 import OpenVolumeRepositoryReply as Access
from diegod.internal.v1.volume_backup_pb2 import OpenVolumeRepositoryRequest as Request
from diegod.models.backups.policy import BackupPolicy
from diegod.models.backups.volumes import SHORT_ID_DIGITS, OffsiteVolumeError, choose, expired
from diegod.models.definitions.volume_locations import generation_of
from diegod.models.timestamps import NS_PER_S, nanoseconds, stamp
from diegod.restic.checks import check_and_repair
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


class NoSpaceError(OffsiteVolumeError):
    """The cell lacks the disk space for a restore."""


class MissingRepositoryError(OffsiteVolumeError):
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
        entries, file_bytes, hole_bytes = await asyncio.to_thread(_measure, copy / TOP)
        tags = {
            "cluster": self.access.cluster_id,
            "generation": generation_of(folder),
            "consistent": "yes" if consistent else "no",
            "entries": entries,
            "bytes": file_bytes,
            "holes": hole_bytes,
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
        damaged = self.access.state.damaged_ids
        if ids := expired(await self.backups(name, index), new_id, policy, damaged):
            restic = replace(self._restic, lock_wait_s=_RETENTION_LOCK_WAIT_S)
            await restic.run("forget", *ids)
            if not damaged and await self._claim(Request.PRUNE):  # damage would fail it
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
                return await self.restore(backup, scratch)
            except IncompleteBackupError:
                was_reported = backup.id[:SHORT_ID_DIGITS] == folder.backup.snapshot_id
                if was_reported or folder.refill.snapshot_id:
                    raise
                backups.remove(backup)

    async def restore(self, backup: VolumeBackup, scratch: Path) -> Path:
        is_sparse = bool(backup.hole_bytes) and await self._restic.version() >= (0, 15)
        needed_bytes = backup.file_bytes - (backup.hole_bytes if is_sparse else 0)
        target = await asyncio.to_thread(self._create_target, scratch, needed_bytes)
        # Without a lock, so that a lost machine's lock causes no delay. --verify detects damage.
        options = ["--no-lock", "--verify", f"--target={target}", *["--sparse"] * is_sparse]
        await replace(self._restic, cache=None).run("restore", backup.id, *options)
        files = target / TOP
        if (await asyncio.to_thread(_measure, files))[:2] != (backup.entries, backup.file_bytes):
            raise IncompleteBackupError(f"backup {backup.id[:SHORT_ID_DIGITS]} is incomplete")
        if backup.hole_bytes:
            await asyncio.to_thread(dig_holes, files)
        await asyncio.to_thread(sync_file_system, files)
        return files

    def _create_target(self, scratch: Path, needed_bytes: int) -> Path:
        """Create the directory to restore into.

        The name is unique, because the restic of a killed agent may still be writing.
        """
        scratch.mkdir(mode=0o700, parents=True, exist_ok=True)
        space = os.statvfs(scratch)
        if space.f_bavail * space.f_frsize - self._owner.reserve_bytes < needed_bytes:
            needed_mb = (needed_bytes + self._owner.reserve_bytes) >> 20
            raise NoSpaceError(f"the cell needs {needed_mb} MB of free disk space for it")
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
        hole_bytes=min(number("holes"), number("bytes")),
    )


def _measure(directory: Path) -> tuple[int, int, int]:
    """Return the number of entries (-1 without a directory), and the size of files and holes."""
    if directory.is_symlink() or not directory.is_dir():
        return -1, 0, 0
    entries = file_bytes = hole_bytes = 0
    for parent, directories, files in os.walk(directory):
        entries += len(directories) + len(files)
        for found in (os.lstat(f"{parent}/{name}") for name in files):
            if stat.S_ISREG(found.st_mode):
                file_bytes += found.st_size
                hole_bytes += max(0, found.st_size - found.st_blocks * 512)
    return entries, file_bytes, hole_bytes
