"""Holds a cell's local repositories, and keeps them within their share of the disk.

The largest repository gives way first, starting with its oldest backups. So a large volume that
changes much cannot displace the backups of a small database.
"""

import asyncio
import shutil
from collections.abc import AsyncIterator, Callable, Collection
from contextlib import asynccontextmanager, suppress
from pathlib import Path

import structlog

from diegod.cellruntime.disk.disk_gc import FreesSpace
from diegod.cellruntime.volumes.backups.failures import FAILURES
from diegod.cellruntime.volumes.backups.local_repository import LocalRepository
from diegod.cellruntime.volumes.backups.snapshots import NoSpaceError
from diegod.internal.v1.volume_backup_pb2 import LocalCatalog
from diegod.models.backups.local import floor_bytes, shed_count, spare_bytes
from diegod.models.backups.volumes import ExcludedVolumeError
from diegod.models.quantities import amount_mb
from diegod.v1.record_pb2 import Volume
from diegod.world import Clock

_log = structlog.get_logger("volumes")


class LocalSpace:
    def __init__(
        self,
        directory: Path,
        share_percent: int,
        min_free_mb: int,
        free_caches: FreesSpace,
        clock: Clock,
    ) -> None:
        """Blocking. `free_caches` deletes the data that can be downloaded or built again."""
        self.share_percent = share_percent
        self.floor_bytes = floor_bytes(min_free_mb)
        self._directory = directory
        self._min_free_mb = min_free_mb
        self._free_caches = free_caches
        self._clock = clock
        self._repositories = {each.name: LocalRepository.load(each) for each in directory.glob("*")}
        self._locks: dict[LocalRepository, asyncio.Lock] = {}

    def all(self) -> list[LocalRepository]:
        return list(self._repositories.values())

    def find(self, volume: Volume, index: int) -> LocalRepository | None:
        found = self._repositories.get(f"{volume.volume_id}-{index}")
        return found if found is not None and found.catalog.domain == volume.domain else None

    async def open(self, volume: Volume, index: int) -> LocalRepository:
        name = f"{volume.volume_id}-{index}"
        if (found := self.find(volume, index)) is not None:
            found.refresh()
            return found
        if earlier := self._repositories.get(name):  # of another cluster
            await self.remove(earlier)
        catalog = LocalCatalog(
            domain=volume.domain, name=volume.name, volume_id=volume.volume_id, index=index
        )
        return self._repositories.setdefault(name, LocalRepository(self._directory / name, catalog))

    async def remove(self, repository: LocalRepository) -> None:
        async with self.locked(repository):
            await repository.remove()
            self._repositories = {
                k: x for k, x in self._repositories.items() if x is not repository
            }
        self._locks.pop(repository, None)

    @asynccontextmanager
    async def locked(self, repository: LocalRepository) -> AsyncIterator[None]:
        """Nothing else changes the repository during the block."""
        async with self._locks.setdefault(repository, asyncio.Lock()):
            yield

    def is_in_use(self, repository: LocalRepository) -> bool:
        return repository in self._locks and self._locks[repository].locked()

    def free_bytes(self) -> int:
        return self._usage()[1]

    def size_bytes(self) -> int:
        return sum(each.size_bytes for each in self._repositories.values())

    def repack_bytes(self) -> int:
        return (self.free_bytes() - self.floor_bytes) // 2

    async def make_room(
        self, repository: LocalRepository, size_bytes: int, planned_bytes: int
    ) -> int:
        """Return the space that a new backup needs, with its copy. Raises VolumeBackupError.

        `size_bytes`: the size of the directory. `planned_bytes`: the needs of the other backups
        of the same capture. Only the caches and this repository's older backups give way.
        """
        catalog = repository.catalog
        if size_bytes > (share_bytes := self._share_bytes()):
            raise ExcludedVolumeError(
                f"it is larger than {amount_mb(share_bytes >> 20)}, which is the share of the disk "
                "for local backups"
            )
        growth_bytes = min(size_bytes, catalog.growth_mb << 20) if catalog.backups else size_bytes
        needed_bytes = size_bytes + growth_bytes

        def lack_bytes() -> int:
            return self._lack_bytes(planned_bytes + needed_bytes)

        if lack_bytes() > 0:
            await self._free_caches(self.free_bytes() + lack_bytes())
        while 0 < lack_bytes() < repository.size_bytes and len(catalog.backups) > 1:
            await self._shed(repository, lack_bytes())
        if lack_bytes() > 0:
            lack = amount_mb((lack_bytes() >> 20) + 1)
            raise NoSpaceError(f"its cell needs another {lack} of free disk space for it")
        return needed_bytes

    async def enforce_share(self) -> None:
        """Call this only while no temporary copy exists, because it uses the same space."""
        if self.size_bytes() and (lack_bytes := self._lack_bytes(0)) > 0:
            await self._free_caches(self.free_bytes() + lack_bytes)
        await self._shed_while(
            lambda: max(self.size_bytes() - self._share_bytes(), self._lack_bytes(0))
        )

    async def free_space(self, wanted_bytes: int) -> None:
        await self._shed_while(lambda: wanted_bytes - self.free_bytes())

    async def free_space_if_enough(self, wanted_bytes: int) -> None:
        """An image or a copy that would not fit anyway costs no backup."""
        if self.free_bytes() + self.size_bytes() >= wanted_bytes:
            await self.free_space(wanted_bytes)

    async def forget(self, repository: LocalRepository, ids: Collection[str]) -> None:
        """The caller has the repository's lock."""
        try:
            await repository.forget(ids, self.repack_bytes())
        finally:
            with suppress(OSError):  # the disk is full, and the next start detects the deletion
                await repository.save()

    async def _shed_while(self, excess_bytes: Callable[[], int]) -> None:
        while excess_bytes() > 0:
            idle = [each for each in self.all() if each.size_bytes and not self.is_in_use(each)]
            if not idle:
                return
            await self._shed(max(idle, key=lambda each: each.size_bytes), excess_bytes())

    async def _shed(self, repository: LocalRepository, excess_bytes: int) -> None:
        async with self.locked(repository):
            catalog = repository.catalog
            before = len(catalog.backups)
            old = catalog.backups[: shed_count(before, repository.size_bytes, excess_bytes)]
            catalog.shortened_at.FromSeconds(int(self._clock.wall()))
            try:
                await self.forget(repository, [each.id for each in old])
            except FAILURES:  # restic needs some free space
                await self.forget(repository, [each.id for each in catalog.backups])
            deleted = before - len(catalog.backups)
        _log.warning("volume.local_backups_deleted", volume=catalog.name, backups=deleted)

    def _lack_bytes(self, needed_bytes: int) -> int:
        (total, free), size = self._usage(), self.size_bytes()
        return size + needed_bytes - spare_bytes(total, free + size, self._min_free_mb)

    def _share_bytes(self) -> int:
        return self._usage()[0] * self.share_percent // 100

    def _usage(self) -> tuple[int, int]:
        path = next(each for each in (self._directory, *self._directory.parents) if each.exists())
        usage = shutil.disk_usage(path)
        return usage.total, usage.free
