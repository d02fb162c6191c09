"""Provides the output directories of tasks, and stores their contents as images.

    HANDLE/output/       mounted into the container
    HANDLE/task          the fields of the definition that are needed after the task has exited
    HANDLE/clone/        a clone of the base image, which is created while the task runs
    HANDLE/scratch/      new blobs
    HANDLE/result.json   the stored image. Until this exists, a new agent can pack the output again

Nothing here is synced to disk, because a task does not survive a reboot.
"""

import asyncio
import json
import os
import threading
from collections.abc import Callable, Collection
from contextlib import suppress
from pathlib import Path
from typing import TypeVar

import structlog

from diegod.cellruntime.builds import oci_layouts
from diegod.cellruntime.builds.assembly import AssembledImage, ImageAssembly
from diegod.cellruntime.builds.reserve import BuildReserve
from diegod.cellruntime.builds.trash import Trash
from diegod.cellruntime.builds.untrusted_files import WriteBudget
from diegod.cellruntime.core.container_record import StoredOutputImage
from diegod.cellruntime.disk.directory_size import used_mb
from diegod.cellruntime.images import base_sharing, image_config, tools, umoci
from diegod.cellruntime.images.cache import built_record
from diegod.cellruntime.images.image import Image, require_domain
from diegod.cellruntime.images.image_blobs import ImageBlobs
from diegod.cellruntime.images.kept_images import ImportedImageStore
from diegod.cellruntime.images.layer_merging import move_into
from diegod.cellruntime.images.manifest import InvalidImageError
from diegod.cellruntime.images.refusals import ImageAttemptError
from diegod.cellruntime.images.store import ImageStore
from diegod.cellruntime.interfaces import RunBlocking
from diegod.contracts.backend import BackendError
from diegod.contracts.volume import VolumeError
from diegod.models.definitions.built_images import built_rootfs
from diegod.models.definitions.image_reference import with_digest
from diegod.models.limits import IMPORTED_IMAGE_GIB_MAX
from diegod.v1.definition_pb2 import TaskDefinition
from diegod.world.atomic_files import write_atomically

T = TypeVar("T")

#: Packing uses threads that the rest of the agent needs too.
_CONCURRENT_MAX = 2

_log = structlog.get_logger("builds")


class TaskOutputs:
    def __init__(
        self,
        directory: Path,
        trash: Trash,
        images: ImageStore,
        imported: ImportedImageStore,
        run_blocking: RunBlocking,
        reserve: BuildReserve,
    ) -> None:
        self._reserve = reserve
        self._directory = directory
        self._trash = trash
        self._images = images
        self._imported = imported
        self._run_blocking = run_blocking
        self._turns = asyncio.Semaphore(_CONCURRENT_MAX)
        self._clones: dict[str, asyncio.Task[int | None]] = {}

    def open(self, handles: Collection[str]) -> None:
        """Clean up after the previous agent. `handles` lists the containers that still exist."""
        self._directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        for handle in set(os.listdir(self._directory)).difference(handles):
            self._trash.add(self._directory / handle)

    def output_directory(self, handle: str) -> Path:
        return self._directory / handle / "output"

    async def prepare(self, handle: str, definition: TaskDefinition) -> None:
        """Create the output directory, and pull the base image. Idempotent."""
        self.output_directory(handle).mkdir(parents=True, exist_ok=True)
        self.output_directory(handle).chmod(0o777)  # the task can run as any user
        task = TaskDefinition(
            domain=definition.domain,
            app=definition.app,
            disk_mb=definition.disk_mb,
            output_image=definition.output_image,
        )
        if not task.output_image.oci_layout:
            rootfs = task.output_image.base or definition.rootfs
            base = await self._images.provide(rootfs, _base_holder(handle))
            require_domain(base, rootfs, task.domain)
            task.output_image.base = with_digest(rootfs, base.digest)
            if handle not in self._clones and not base.domain:
                self._clones[handle] = asyncio.create_task(self._clone(handle, base))
        (self._directory / handle / "task").write_bytes(task.SerializeToString())

    async def store(self, handle: str) -> StoredOutputImage:
        """Store the output of a task that has exited. Idempotent. Raises BackendError, OSError."""
        result = self._directory / handle / "result.json"
        with suppress(FileNotFoundError):
            return StoredOutputImage(*json.loads(result.read_bytes()))
        task = TaskDefinition.FromString(result.with_name("task").read_bytes())
        try:
            async with self._turns:
                image = await self._assemble(handle, task)
            platform = image_config.platform(image.config)
        except InvalidImageError as error:
            raise BackendError(str(error)) from None
        except ImageAttemptError as error:
            raise BackendError(error.why) from None
        architecture = (platform or self._images.platform).architecture
        rootfs = built_rootfs(task.domain, task.app, architecture, image.manifest.digest)
        write_atomically(result, json.dumps([rootfs, image.manifest.size]))
        if image.is_output_exact and handle in self._clones:
            try:
                await self._add_to_cache(handle, task, image, rootfs)
            except OSError as error:  # the image is unpacked when a container needs it
                _log.info("image.caching_failed", rootfs=rootfs, reason=str(error))
        return StoredOutputImage(rootfs, image.manifest.size)

    async def written_mb(self, handle: str) -> int:
        output = self.output_directory(handle)
        return await used_mb(output) if output.exists() else 0

    async def release(self, handle: str) -> None:
        if cloning := self._clones.pop(handle, None):
            cloning.cancel()
            await asyncio.gather(cloning, return_exceptions=True)
        self._trash.add(self._directory / handle)

    async def _assemble(self, handle: str, task: TaskDefinition) -> AssembledImage:
        output, scratch = self.output_directory(handle), self._new_directory(handle, "scratch")
        cancelled = threading.Event()
        budget = WriteBudget(self._reserve, task.disk_mb or IMPORTED_IMAGE_GIB_MAX << 10, cancelled)
        if self._reserve.spare_bytes() < budget.size_mb_max << 20:
            with suppress(VolumeError):  # the budget still protects the reserve
                size = await used_mb(output) << 20
                await self._images.free_space(self._reserve.cleanup_bytes + size)
        assembly = ImageAssembly(output, scratch, task.domain, budget, self._imported)
        if task.output_image.oci_layout:
            found, config = await self._run_blocking(lambda: oci_layouts.read_image(output))
            shared = await self._base_of_layout(handle, config)
            return await self._run(lambda: assembly.from_layout(found, config, shared), cancelled)
        base = await self._images.blobs_of(await self._base(handle, task))
        return await self._run(
            lambda: assembly.from_files(task.output_image, base, task.app), cancelled
        )

    async def _base(self, handle: str, task: TaskDefinition) -> Image:
        return await self._images.provide(task.output_image.base, _base_holder(handle))

    async def _base_of_layout(self, handle: str, config: bytes) -> ImageBlobs | None:
        """Return the image of this task that has the most of the new image's first layers."""
        wanted, candidates = image_config.diff_ids(config), []
        for image in self._images.held_by(handle):
            with suppress(InvalidImageError):  # an image from a file has no blobs
                blobs = await self._images.blobs_of(image)
                if image_config.diff_ids(blobs.config) == wanted[: len(blobs.layers)]:
                    candidates.append(blobs)
        return max(candidates, key=lambda each: len(each.layers), default=None)

    async def _clone(self, handle: str, base: Image) -> int | None:
        """Return the bytes that the clone uses, or None if it could not be created."""
        rootfs = self._new_directory(handle, "clone") / "rootfs"
        if not await base_sharing.clone(base.root, rootfs):
            return None
        return await umoci.disk_bytes(rootfs, tools.Bounds(rootfs.parent, 1 << 20, 0), base.root)

    async def _add_to_cache(
        self, handle: str, task: TaskDefinition, image: AssembledImage, rootfs: str
    ) -> None:
        clone_bytes = await self._clones[handle]
        if clone_bytes is None:
            return
        output, clone = self.output_directory(handle), self._directory / handle / "clone"
        await self._run(lambda: move_into(output, clone / "rootfs"), threading.Event())
        (clone / "config.json").write_bytes(image.config)
        size = clone_bytes + image.manifest.layers[-1].size
        record = built_record(image.manifest, rootfs, size, await self._base(handle, task))
        self._images.add_unpacked(clone, image.manifest.digest, record)

    def _new_directory(self, handle: str, name: str) -> Path:
        path = self._directory / handle / name
        self._trash.add(path)
        path.mkdir()
        return path

    async def _run(self, function: Callable[[], T], cancelled: threading.Event) -> T:
        """Run the function in a thread.

        If the caller is cancelled, wait for the thread, because its files are deleted next.
        """
        thread = asyncio.ensure_future(self._run_blocking(function))
        try:
            return await asyncio.shield(thread)
        finally:
            cancelled.set()
            await asyncio.gather(thread, return_exceptions=True)


def _base_holder(handle: str) -> str:
    return f"{handle}@base"
