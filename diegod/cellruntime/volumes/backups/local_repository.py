"""One directory's local backups: a restic repository on the cell's disk, and its catalog.

    volumes/.backup/local/<volume id>-<index>/{catalog,restic/}

Each directory has its own repository, because deleting a complete one needs no free space. The
catalog lists the backups, because each run of restic costs half a second of CPU time.
"""

import asyncio
import os
import shutil
from collections.abc import Collection
from contextlib import suppress
from pathlib import Path

from google.protobuf.message import DecodeError

from diegod.cellruntime.disk.directory_size import used_mb
from diegod.cellruntime.volumes.backups.snapshots import store_snapshot
from diegod.internal.v1.volume_backup_pb2 import LocalCatalog
from diegod.models.backups.thinning import HOUR_S, WEEK_S
from diegod.models.backups.volumes import SHORT_ID_DIGITS
from diegod.restic.checks import check_and_repair
from diegod.restic.runner import Restic
from diegod.v1.backup_pb2 import BackupDestination
from diegod.v1.record_pb2 import LocalBackups
from diegod.v1.volume_pb2 import VolumeBackup
from diegod.world.atomic_files import write_atomically

#: restic requires a password. The repository is as private as the volume next to it.
_PASSWORD = "local"  # noqa: S105
#: These halve restic's memory, for a server with 1 GB.
_ENVIRONMENT = ("GOMAXPROCS=1", "GOGC=25")
_LOCK_WAIT_S = 10.0


class LocalRepository:
    """The methods raise ResticError, VolumeError and OSError."""

    def __init__(self, directory: Path, catalog: LocalCatalog) -> None:
        self.catalog = catalog
        self.failed_at = 0.0  # when its thinning or its check last failed
        self.retained_at = 0.0  # when its removed volume was last found to be set aside
        self._directory = directory
        self._data = directory / "restic"
        address = BackupDestination(
            address=str(self._data), password=_PASSWORD, environment=_ENVIRONMENT
        )
        self.restic = Restic(address, lock_wait_s=_LOCK_WAIT_S, is_local=True)

    @classmethod
    def load(cls, directory: Path) -> "LocalRepository":
        """Blocking. A catalog that could not be saved can list backups that were deleted."""
        loaded = cls(directory, LocalCatalog())
        with suppress(FileNotFoundError, DecodeError):
            loaded.catalog = LocalCatalog.FromString((directory / "catalog").read_bytes())
        loaded.refresh()
        return loaded

    def refresh(self) -> None:
        self._retain(self._snapshot_ids())

    def summary(self, reported: LocalBackups, now_s: float) -> LocalBackups:
        """`reported` is the previous summary. A restart can lose the failures in the catalog."""
        catalog, cell_id = self.catalog, reported.cell_id
        found = LocalBackups(cell_id=cell_id, index=catalog.index, count=len(catalog.backups))
        if catalog.backups:
            found.oldest_at.CopyFrom(catalog.backups[0].taken_at)
            found.newest_at.CopyFrom(catalog.backups[-1].taken_at)
            found.size_mb = catalog.size_mb
        if now_s - catalog.damaged_at < WEEK_S:
            found.problem = "some of its local backups were damaged and deleted. Check the disk"
        if catalog.problem and not catalog.unused_since:
            found.problem = catalog.problem
        if catalog.failing_since and not catalog.unused_since:
            # The first failure comes one interval after the last success.
            if reported.HasField("failing_since"):
                found.failing_since.CopyFrom(reported.failing_since)
            elif now_s - catalog.failing_since >= (catalog.interval_s or HOUR_S):
                found.failing_since.FromSeconds(int(catalog.failing_since))
        if catalog.HasField("shortened_at") and now_s - catalog.shortened_at.seconds < WEEK_S:
            found.shortened_at.CopyFrom(catalog.shortened_at)
        return found

    @property
    def size_bytes(self) -> int:
        return self.catalog.size_mb << 20

    async def save(self) -> None:
        def write() -> None:
            self._directory.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            self._directory.mkdir(mode=0o700, exist_ok=True)
            write_atomically(self._directory / "catalog", content, sync=True)

        content = self.catalog.SerializeToString()
        await asyncio.to_thread(write)

    async def store(self, copy: Path, backup: VolumeBackup) -> None:
        """Add a backup, and complete its fields. The caller saves the catalog."""
        catalog, before_mb = self.catalog, self.catalog.size_mb
        was_untidy, catalog.is_untidy = catalog.is_untidy, True
        await self.save()
        if not catalog.backups:  # an interrupted `init` leaves a repository that cannot be used
            await self.clear()
            catalog.is_untidy, was_untidy = True, False
            catalog.state.checked_at.CopyFrom(backup.taken_at)
            await self.restic.run("init")
        await store_snapshot(self.restic, f"{catalog.name}/{catalog.index}", copy, backup)
        known = {each.id for each in catalog.backups}
        (backup.id,) = (x for x in self._snapshot_ids() - known if x.startswith(backup.id))
        catalog.backups.append(backup)
        catalog.is_untidy, catalog.size_mb = was_untidy, await used_mb(self._data)
        catalog.growth_mb = max(0, catalog.size_mb - before_mb)

    async def forget(self, ids: Collection[str], repack_bytes: int) -> None:
        """Delete these backups, and what an interrupted one has left.

        At most `repack_bytes` of data are rewritten, which needs that much free space.
        """
        catalog = self.catalog
        self._retain({each.id for each in catalog.backups} - {*ids})
        if not catalog.backups:
            await self.clear()
            return
        catalog.is_untidy = True
        for each in self._snapshot_ids() - {each.id for each in catalog.backups}:
            (self._data / "snapshots" / each).unlink()  # as `restic forget`, but on a full disk too
        await self.restic.run("prune", f"--max-repack-size={max(0, repack_bytes) >> 20}M")
        catalog.is_untidy, catalog.size_mb = False, await used_mb(self._data)

    async def check(self, now_ns: int) -> set[str]:
        """Repair the repository, so that new backups use no damaged data. Return damaged ids."""
        state = self.catalog.state
        state.CopyFrom(await check_and_repair(self.restic, state, now_ns, []))
        ids = (each.id for each in self.catalog.backups)
        return {each for each in ids if each[:SHORT_ID_DIGITS] in state.damaged_ids}

    async def clear(self) -> None:
        """Delete all backups. This needs no free space."""
        catalog = self.catalog
        self._retain(())
        catalog.ClearField("state")
        catalog.size_mb, catalog.is_untidy = 0, False
        for path in (self._data / "snapshots", self._data):
            await asyncio.to_thread(shutil.rmtree, path, ignore_errors=True)

    async def remove(self) -> None:
        await self.clear()
        await asyncio.to_thread(shutil.rmtree, self._directory, ignore_errors=True)

    def _retain(self, ids: Collection[str]) -> None:
        catalog = self.catalog
        if not catalog.backups or catalog.backups[-1].id not in ids:
            catalog.fingerprint = b""
        for each in [each for each in catalog.backups if each.id not in ids]:
            catalog.backups.remove(each)
        catalog.pinned[:] = [each for each in catalog.pinned if each in ids]

    def _snapshot_ids(self) -> set[str]:
        try:
            return set(os.listdir(self._data / "snapshots"))
        except FileNotFoundError:
            return set()
