"""Pulls one image: resolves it, downloads it, unpacks it, and adds it to the cache."""

import asyncio
import json
import shutil
from collections.abc import Awaitable, Callable, Collection
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from diegod.cellruntime.images import (
    image_config,
    manifest,
    platform,
    refusals,
    tools,
    umoci,
)
from diegod.cellruntime.images.built_unpacking import BuiltImageUnpacking
from diegod.cellruntime.images.cache import ImageCache, ImageRecord, Sharing
from diegod.cellruntime.images.direct import NeedsSkopeoError, RegistryAccess, RemoteRepository
from diegod.cellruntime.images.image import Image, ImageFault
from diegod.cellruntime.images.image_copies import FoundImage, ImageCopies
from diegod.cellruntime.images.manifest import ImageIndex, ImageManifest
from diegod.cellruntime.images.peers import PeerCells
from diegod.cellruntime.images.platform import Platform
from diegod.cellruntime.images.refusals import ImageAttemptError, ThrottledError
from diegod.cellruntime.images.registry_client import ARRIVING
from diegod.cellruntime.images.skopeo import Skopeo
from diegod.cellruntime.images.sources import DirectSource, ImageSource, SkopeoSource
from diegod.cellruntime.interfaces import RunBlocking
from diegod.models.definitions import built_images, file_layers
from diegod.models.definitions.image_reference import RegistryImage, registry_image, scheme_of

_GIB = 1 << 30
#: Indexes and manifests that are read to find the image for this cell.
_CANDIDATES_MAX = 16
_MAY_BE_CORRUPT = (ImageFault.DAMAGED, ImageFault.UNKNOWN)


@dataclass(frozen=True)
class PullLimits:
    """Size limits for unpacking an image.

    Real images unpack to at most 40 GB, and to three or four times their download size. Files full
    of zeros and decompression bombs have a higher ratio.
    """

    unpacked_bytes_max: int = 64 * _GIB
    unpacked_bytes_base: int = 4 * _GIB  # allowed for any download size
    unpacked_ratio_max: int = 100  # this multiple of the download size is allowed in addition
    free_bytes_min: int = _GIB // 4  # reserved for volumes and the cell's own records

    def unpacked(self, fetched_bytes: int) -> int:
        by_ratio = self.unpacked_bytes_base + fetched_bytes * self.unpacked_ratio_max
        return min(self.unpacked_bytes_max, by_ratio)


PULL_LIMITS = PullLimits()


@dataclass(frozen=True)
class PullContext:
    """The state that all pulls of a cell share."""

    cache: ImageCache
    free_space: Callable[[int], Awaitable[None]]  # tries to free this many bytes
    skopeo: Skopeo
    registries: RegistryAccess
    here: Platform
    limits: PullLimits
    run_blocking: RunBlocking
    turns: asyncio.Semaphore  # limits the concurrent disk-heavy and CPU-heavy steps
    copies: ImageCopies | None = None  # provides the cluster's imported images
    peers: PeerCells | None = None


class ActivePull:
    """A pull in progress. Its temporary directory is deleted when it finishes."""

    def __init__(self, rootfs: str, folder: Path, context: PullContext) -> None:
        self._rootfs = rootfs
        self._folder = folder
        self._layout = folder / "layout"
        self._context = context
        self._manifest: ImageManifest | None = None
        self._documents: dict[str, bytes] = {}

    @property
    def bytes_total(self) -> int:
        """The total download size, or 0 if it is not known yet."""
        return 0 if self._manifest is None else self._manifest.size

    @property
    def bytes_done(self) -> int:
        """Return the bytes downloaded so far, including blobs that were already cached."""
        if self._manifest is None:
            return 0
        whole = {self._blob(blob.digest) for blob in self._manifest.blobs}
        arriving = self._layout.glob(f"{ARRIVING}*")
        return min(sum(_size(path) for path in (*whole, *arriving)), self.bytes_total)

    def wanted(self) -> Collection[str]:
        """Return the HEX of the blobs that this pull needs."""
        blobs = self._manifest.blobs if self._manifest else ()
        return {blob.digest.removeprefix("sha256:") for blob in blobs}

    async def run(self) -> Image:
        """Pull the image. Raises ImageAttemptError or InvalidImageError.

        Nothing is awaited once the image is in the cache, so it cannot be evicted before it is
        held.
        """
        await self.discard()
        self._layout.mkdir(parents=True)
        named = registry_image(self._rootfs)
        if named is not None:
            copies = self._context.copies if named.digest else None
            if copies is not None and (found := await copies.find(named.digest)):
                return await self._from_cluster(copies, found)
            if named.host == built_images.HOST:
                why = "the cluster does not store this built image, or the BBS is unreachable"
                raise ImageAttemptError(ImageFault.UNREACHABLE, why, is_transient=True)
            return await self._from_registry(named)
        async with self._context.turns:
            return await self._from_file()

    async def discard(self) -> None:
        """Remove the pull's files. Call this before a retry and after the last attempt."""
        if self._folder.exists():
            await self._context.run_blocking(lambda: shutil.rmtree(self._folder))

    async def _from_registry(self, named: RegistryImage) -> Image:
        repository = await self._context.registries.repository(named)
        with suppress(NeedsSkopeoError):
            return await self._directly(named, repository)
        repository.require_unthrottled()
        try:
            return await self._from_source(SkopeoSource(self._context.skopeo, named), named.digest)
        except ThrottledError:
            raise repository.throttled() from None

    async def _directly(self, named: RegistryImage, repository: RemoteRepository) -> Image:
        try:
            digest, is_authorized = await repository.digest(), True
        except ThrottledError:
            if not named.digest:
                raise
            digest, is_authorized = named.digest, False  # a peer may have a public image
        if image := self._context.cache.find(digest):
            return image
        search = None
        if (peers := self._context.peers) is not None:
            search = await peers.search(named.name, digest, is_authorized=is_authorized)
        source = DirectSource(
            named, repository, search, self._documents, self._context.run_blocking
        )
        return await self._from_source(source, digest)

    async def _from_source(self, source: ImageSource, digest: str) -> Image:
        """Pull an image. Check its metadata first, to reject a bad image before the download."""
        first = await _fetch_manifest(source, digest)
        chosen = await self._choose(source, first)
        image = chosen if isinstance(chosen, Image) else await self._fetch(source, *chosen)
        self._context.cache.alias(first.digest, image)
        return image

    async def _choose(
        self, source: ImageSource, first: ImageManifest | ImageIndex
    ) -> Image | tuple[ImageManifest, bytes]:
        """Return the image for this cell's platform: cached, or as its manifest and config.

        The platform in an index takes precedence. If the index specifies none, the config decides.
        """
        here, offered = self._context.here, list[Platform]()
        candidates = [(first.digest, False)]  # digests, and whether an index chose them
        for _ in range(_CANDIDATES_MAX):
            if not candidates:
                break
            digest, is_chosen = candidates.pop(0)
            if image := self._context.cache.find(digest):
                return image
            found = first if digest == first.digest else await _fetch_manifest(source, digest)
            if isinstance(found, ImageIndex):
                offered += found.manifests
                best = platform.best(here, found.manifests)
                candidates[:0] = [(each, False) for each in found.unlabelled]
                candidates[:0] = [(found.manifests[best], True)] if best else []
                continue
            config = await source.config(found)
            made_for = image_config.platform(config)
            if is_chosen or made_for is None or platform.runs(here, made_for):
                return found, config
            offered.append(made_for)
        raise refusals.wrong_platform(here, offered)

    async def _fetch(self, source: ImageSource, found: ImageManifest, config: bytes) -> Image:
        cache, self._manifest = self._context.cache, found
        async with self._context.turns:
            await self._free_space(found.size, found.size - self.bytes_done)
            sharing = await source.fetch(found, self._layout, cache.blobs)
            try:
                return await self._unpack(found.digest, cache.blobs, config, sharing)
            except ImageAttemptError as failed:
                # A blob may have been corrupted on disk after its download. If so, a retry can
                # succeed.
                if failed.fault in _MAY_BE_CORRUPT and await cache.remove_corrupt(self.wanted()):
                    failed.is_transient = True
                raise

    async def _from_cluster(self, copies: ImageCopies, found: FoundImage) -> Image:
        if any(blob.media_type == file_layers.MEDIA_TYPE for blob in found.manifest.layers):
            raise refusals.damaged("it is a file layer, not an image")
        cache, self._manifest = self._context.cache, found.manifest
        async with self._context.turns:
            missing = self.bytes_total - self.bytes_done if found.holders else 0
            # A built image may need little space, because it shares the files of its base.
            await self._free_space(missing if found.manifest.domain else self.bytes_total, missing)
            blobs = await copies.bring(found, cache.blobs, self._folder)
            config = _document(self._blob(found.manifest.config.digest, blobs))
            self._check_platform(config)
            umoci.write_layout(self._layout, found.document)
            try:
                if found.manifest.domain:
                    return await self._unpack_built(found.manifest, blobs, config)
                return await self._unpack(found.manifest.digest, blobs, config, is_imported=True)
            except ImageAttemptError as failed:
                if failed.fault in _MAY_BE_CORRUPT:
                    is_spoiled = await cache.remove_corrupt(self.wanted())
                    failed.is_transient |= await copies.remove_corrupt(found) or is_spoiled
                raise

    async def _unpack_built(self, found: ImageManifest, blobs: Path, config: bytes) -> Image:
        context, limits = self._context, self._context.limits
        bounds = tools.Bounds(self._folder, limits.unpacked(found.size), limits.free_bytes_min)
        unpacking = BuiltImageUnpacking(
            found,
            config,
            blobs,
            context.cache,
            bounds,
            context.run_blocking,
            self._extract,
            self._free_space,
        )
        return await unpacking.run(self._rootfs)

    async def _extract(self, layout: Path, rootfs: Path, base: Path | None = None) -> int:
        """Unpacks a layout, and returns the size of the files that are not shared with `base`."""
        found, limits = _read_layout_manifest(layout, layout / "blobs"), self._context.limits
        bytes_max = limits.unpacked(found.size)
        if found.has_zstd:  # umoci 0.4.7 can't read them
            source, layout = layout, layout.with_suffix(".gzip")
            await self._context.skopeo.recompress(source, source / "blobs", layout, bytes_max)
        bounds = tools.Bounds(self._folder, bytes_max, limits.free_bytes_min)
        return await umoci.unpack(layout, rootfs, bounds, base)

    def _check_platform(self, config: bytes) -> None:
        made_for = image_config.platform(config)
        if made_for is not None and not platform.runs(self._context.here, made_for):
            raise refusals.wrong_platform(self._context.here, [made_for])

    async def _from_file(self) -> Image:
        """Import an image from a local file. Its blobs are not cached, as the file has them."""
        skopeo, blobs = self._context.skopeo, self._folder / "blobs"
        bytes_max = self._context.limits.unpacked_bytes_max
        try:
            await skopeo.import_file(self._rootfs, self._layout, blobs, bytes_max)
        except ImageAttemptError as refused:
            if refused.fault is ImageFault.WRONG_PLATFORM and (index := await self._file_index()):
                raise refusals.wrong_platform(self._context.here, index.manifests) from None
            raise
        copied = _read_layout_manifest(self._layout, blobs)
        if image := self._context.cache.find(copied.digest):
            return image
        if scheme_of(self._rootfs) == "docker-archive":
            config = await skopeo.file_config(self._rootfs)
        else:
            config = _document(self._blob(copied.config.digest, blobs))
        try:
            self._check_platform(config)
        except ImageAttemptError:
            index = await self._file_index()
            if index is None or not platform.best(self._context.here, index.manifests):
                raise
        return await self._unpack(copied.digest, blobs, config)

    async def _file_index(self) -> ImageIndex | None:
        found = manifest.read(await self._context.skopeo.file_manifest(self._rootfs))
        return found if isinstance(found, ImageIndex) else None

    async def _free_space(self, packed: int, missing: int = 0) -> None:
        """Frees space to download `missing` bytes, and to unpack layers of `packed` bytes.

        It tries to free three times the size of the layers, and requires at least their size.
        """
        spare = self._context.limits.free_bytes_min
        await self._context.free_space(missing + 3 * packed + spare)
        if tools.free_bytes(self._folder) < missing + packed + spare:
            await self._context.free_space(missing + packed + spare)  # backups give way for this
        if (free := tools.free_bytes(self._folder)) < missing + packed + spare:
            raise refusals.no_disk_space(missing + packed + spare, free)

    async def _unpack(
        self,
        digest: str,
        blobs: Path,
        config: bytes,
        sharing: Sharing | None = None,
        *,
        is_imported: bool = False,
    ) -> Image:
        copied, layout = _read_layout_manifest(self._layout, blobs), self._layout
        (layout / "blobs").rmdir()
        (layout / "blobs").symlink_to(blobs)
        made = self._folder / "made"
        made.mkdir()
        (made / "config.json").write_bytes(config)
        size = await self._extract(layout, made / "rootfs")
        used = {copied.digest, *(blob.digest for blob in copied.blobs)}
        used.update(sharing.documents if sharing else ())
        record = ImageRecord(
            size,
            frozenset(each.removeprefix("sha256:") for each in used),
            self._rootfs,
            sharing,
            is_imported,
        )
        return self._context.cache.add(made, digest, record)

    def _blob(self, digest: str, blobs: Path | None = None) -> Path:
        return (blobs or self._context.cache.blobs) / digest.replace(":", "/")


async def _fetch_manifest(source: ImageSource, digest: str) -> ImageManifest | ImageIndex:
    found = manifest.read(await source.manifest(digest))
    if digest and found.digest != digest:
        raise refusals.damaged(f"the registry returned a different manifest, {found.digest}")
    return found


def _read_layout_manifest(layout: Path, blobs: Path) -> ImageManifest:
    """Reads the manifest of the only image in a layout that skopeo has written."""
    (entry,) = json.loads(_document(layout / "index.json"))["manifests"]
    found = manifest.read(_document(blobs / entry["digest"].replace(":", "/")))
    assert isinstance(found, ImageManifest)
    return found


def _document(path: Path) -> bytes:
    """Read up to one byte more than the size limit, so that an oversized document is detected."""
    with path.open("rb") as file:
        return file.read(manifest.DOCUMENT_BYTES_MAX + 1)


def _size(path: Path) -> int:
    try:
        return path.stat().st_size
    except FileNotFoundError:
        return 0
