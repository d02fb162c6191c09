"""Implements `interfaces.Builds` with the output directories and the caches on a cell's disk."""

import asyncio
from collections.abc import Collection, Mapping
from pathlib import Path

import structlog

from diegod.cellruntime.builds.caches import CacheLimits, TaskCaches
from diegod.cellruntime.builds.image_mounts import ImageMounts
from diegod.cellruntime.builds.outputs import TaskOutputs
from diegod.cellruntime.builds.reserve import BuildReserve
from diegod.cellruntime.builds.trash import Trash
from diegod.cellruntime.core.container_record import StoredOutputImage
from diegod.cellruntime.core.work import ContainerWork
from diegod.cellruntime.images.kept_images import ImportedImageStore
from diegod.cellruntime.images.store import ImageStore
from diegod.cellruntime.interfaces import RunBlocking
from diegod.cellruntime.process_backend.processes import boot_id
from diegod.cellruntime.volumes.folders import VolumeDirectory
from diegod.contracts.backend import BackendError
from diegod.contracts.volume import VolumeError
from diegod.models.definitions.built_images import builds_image
from diegod.world import Clock

_CLEANUP_PAUSE_S = 0.25

_log = structlog.get_logger("builds")


class CellBuilds:
    def __init__(
        self,
        directory: Path,
        images: ImageStore,
        imported: ImportedImageStore,
        clock: Clock,
        run_blocking: RunBlocking,
        reserve_bytes: int,
    ) -> None:
        self.reserve = BuildReserve(directory, reserve_bytes)
        self._images = images
        self._needs_cleanup = asyncio.Event()
        self._trash = trash = Trash(directory / "trash")
        self._outputs = TaskOutputs(
            directory / "outputs", trash, images, imported, run_blocking, self.reserve
        )
        self._mounts = ImageMounts(directory / "images", trash, images, run_blocking)
        self._caches = TaskCaches(directory / "caches", trash, clock, boot_id(), CacheLimits())
        images.add_cleaner(self._caches.free_space)
        self._users: set[str] = set()  # the containers that may have directories here

    def open(self, handles: Collection[str]) -> None:
        self._users.update(handles)
        self._outputs.open(handles)
        self._mounts.open(handles)
        self._caches.open(handles)

    async def prepare(self, work: ContainerWork) -> None:
        self._users.add(work.handle)
        if builds_image(work.definition):
            await self._outputs.prepare(work.handle, work.definition)
        await self._mounts.prepare(work)
        await self._caches.acquire(work)
        if builds_image(work.definition) and self.reserve.spare_bytes() < 0:
            await self._images.free_space(self.reserve.cleanup_bytes)
            if self.reserve.spare_bytes() < 0:
                raise BackendError(self.reserve.reason)  # another cell may have space

    def directories(self, work: ContainerWork) -> Mapping[str, VolumeDirectory]:
        found = {**self._caches.directories(work), **self._mounts.directories(work)}
        if builds_image(work.definition):
            output = self._outputs.output_directory(work.handle)
            found[work.definition.output_image.directory] = VolumeDirectory(output, False, "")
        return found

    async def store_image(self, handle: str) -> StoredOutputImage:
        return await self._outputs.store(handle)

    async def written_mb(self, handle: str) -> int:
        try:
            return await self._outputs.written_mb(handle) + await self._caches.excess_mb(handle)
        except VolumeError as error:
            raise BackendError(str(error)) from None

    def start_cleanup(self) -> None:
        self._needs_cleanup.set()

    def discard_caches(self, handle: str) -> None:
        self._caches.discard(handle)

    def release_caches(self, handle: str) -> None:
        if handle in self._users:
            self._caches.release(handle)

    async def release(self, handle: str) -> None:
        if handle in self._users:
            self._mounts.release(handle)
            self._caches.release(handle)
            await self._outputs.release(handle)
            self._users.discard(handle)

    async def free_space(self, wanted_bytes: int) -> None:
        await self._caches.free_space(wanted_bytes)

    async def keep_cleaning(self) -> None:
        await asyncio.gather(
            self._trash.keep_emptying(), self._caches.keep_trimming(), self._keep_freeing_space()
        )

    async def _keep_freeing_space(self) -> None:
        while True:
            await self._needs_cleanup.wait()
            self._needs_cleanup.clear()
            try:
                await self._trash.empty()  # first, because it may free enough
                await self._images.free_space(self.reserve.cleanup_bytes)
            except OSError as error:
                _log.warning("builds.cleanup_failed", reason=str(error))
            await asyncio.sleep(_CLEANUP_PAUSE_S)
