"""Unpacks a built image into the cache, and reuses the unpacked files of its base image."""

import asyncio
import shutil
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from pathlib import Path

from diegod.cellruntime.images import base_sharing, image_config, tools, umoci
from diegod.cellruntime.images.cache import BASE_NAME, ImageCache, ImageRecord, built_record
from diegod.cellruntime.images.image import Image
from diegod.cellruntime.images.kept_images import is_corrupt
from diegod.cellruntime.images.layer_merging import move_into
from diegod.cellruntime.images.manifest import ImageManifest
from diegod.cellruntime.interfaces import RunBlocking


@dataclass(frozen=True)
class BuiltImageUnpacking:
    manifest: ImageManifest
    config: bytes
    blobs: Path
    cache: ImageCache
    bounds: tools.Bounds  # with a directory that the caller deletes afterwards
    run_blocking: RunBlocking
    #: Unpacks a layout into a rootfs, which may be a clone of a base. Returns the added bytes.
    extract: Callable[[Path, Path, Path | None], Awaitable[int]]
    #: Frees disk space for unpacking layers of this size. Raises ImageAttemptError.
    free_space: Callable[[int], Awaitable[None]]

    async def run(self, name: str) -> Image:
        """Raises ImageAttemptError or InvalidImageError. Awaits nothing once the image is added."""
        holder, rootfs = f"pull-base-{self.bounds.folder.name}", self._entry("image", self.config)
        base, size = None, None
        try:
            if self.manifest.base_layers:
                base = await self._base()
                self.cache.hold(holder, base)
                top = self.manifest.layers[self.manifest.base_layers :]
                await self.free_space(sum(layer.size for layer in top))
                size = await self._over_clone(base, rootfs)
            if size is None:
                await self.run_blocking(lambda: shutil.rmtree(rootfs, ignore_errors=True))
                await self.free_space(self.manifest.size)
                base, size = None, await self._with_umoci(0, rootfs, None)
            record = built_record(self.manifest, name, size, base)
            return self.cache.add(rootfs.parent, self.manifest.digest, record)
        finally:
            self.cache.release(holder)

    async def _base(self) -> Image:
        """Finds the base in the cache, or unpacks it from the image's own layers."""
        layers = self.manifest.layers[: self.manifest.base_layers]
        diff_ids = image_config.diff_ids(self.config)[: len(layers)]
        names = frozenset(layer.digest.removeprefix("sha256:") for layer in layers)
        if base := self.cache.find_base(names, diff_ids):
            return base
        await self.free_space(sum(layer.size for layer in layers))
        layout = self.bounds.folder / "base-layout"
        digest, config = base_sharing.write_partial_layout(layout, self.blobs, layers, diff_ids)
        rootfs = self._entry("base", config)
        size = await self.extract(layout, rootfs, None)
        record = ImageRecord(size, names, BASE_NAME, is_imported=True)
        return self.cache.add(rootfs.parent, digest, record)

    async def _over_clone(self, base: Image, rootfs: Path) -> int | None:
        """Returns the added bytes, or None if the base cannot be cloned."""
        files = self.bounds.folder / "top"
        cloning = asyncio.create_task(base_sharing.clone(base.root, rootfs))
        try:
            is_extracted = self.manifest.is_packed_by_cell and await self._with_tar(files)
            if not await cloning:
                return None
        finally:
            cloning.cancel()
            await asyncio.gather(cloning, return_exceptions=True)
        if not is_extracted:
            return await self._with_umoci(self.manifest.base_layers, rootfs, base.root)
        await self.run_blocking(lambda: move_into(files, rootfs))
        return await umoci.disk_bytes(rootfs, self.bounds, base.root)

    async def _with_tar(self, files: Path) -> bool:
        """Extracts the last layer into a new directory. After a failure, umoci reports the cause.

        tar is much faster than umoci, and a layer that a cell packed has no whiteouts or devices.
        """
        layer = self.blobs / self.manifest.layers[-1].digest.replace(":", "/")
        if await self.run_blocking(lambda: is_corrupt(layer)):
            return False
        files.mkdir()
        options = ("--numeric-owner", "--xattrs", "--xattrs-include=security.capability")
        argv = ["tar", "--extract", *options, f"--file={layer}", f"--directory={files}"]
        return tools.is_installed("tar") and not (await tools.run(argv, self.bounds)).status

    async def _with_umoci(self, first_layer: int, rootfs: Path, base: Path | None) -> int:
        layout, layers = self.bounds.folder / "top-layout", self.manifest.layers[first_layer:]
        diff_ids = image_config.diff_ids(self.config)[first_layer:]
        base_sharing.write_partial_layout(layout, self.blobs, layers, diff_ids)
        return await self.extract(layout, rootfs, base)

    def _entry(self, name: str, config: bytes) -> Path:
        """Creates the directory of a new cache entry, and returns the path for its rootfs."""
        directory = self.bounds.folder / name
        directory.mkdir()
        (directory / "config.json").write_bytes(config)
        return directory / "rootfs"
