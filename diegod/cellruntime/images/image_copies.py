"""Replicates imported images between cells, and fetches one when a container needs it.

Every few seconds the cell queries the BBS for the cluster's imported images. It reports which ones
it stores, copies one from another cell when it is next in line (`core.image_copies`), and removes
those that are no longer listed or used.
"""

import asyncio
import itertools
import os
from collections.abc import AsyncIterator, Callable, Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Protocol

import structlog

from diegod.cellruntime.core.image_copies import lacking, should_copy_next
from diegod.cellruntime.images import refusals
from diegod.cellruntime.images.image import CachedImage, ImageFault
from diegod.cellruntime.images.kept_images import BlobWriter, ImportedImageStore, read_manifest
from diegod.cellruntime.images.manifest import (
    DOCUMENT_BYTES_MAX,
    Blob,
    ImageManifest,
    InvalidImageError,
    digest_of,
)
from diegod.cellruntime.images.refusals import ImageAttemptError
from diegod.cellruntime.images.tools import free_bytes
from diegod.cellruntime.interfaces import RunBlocking
from diegod.internal.v1.blob_pb2 import FetchBlobRequest
from diegod.models.errors import DomainError
from diegod.rpc.dialer import Dialer
from diegod.rpc.methods.internal import BlobApi
from diegod.v1.cluster_pb2 import Alarm
from diegod.v1.imported_image_pb2 import ImageHolder, ImportedImage, ListImportedImagesReply
from diegod.world import Clock

FETCH = "diegod.internal.v1.BlobService/Fetch"
_CHECK_EVERY_S = 5.0
_CLEAN_EVERY_S = 600.0
#: The grace period before an unlisted image is removed. A new upload has no name yet, and an image
#: that lost its name may get it back.
_UNWANTED_FOR_S = 3600.0
_SILENT_S_MAX = 120.0
#: Disk space that is reserved for the cell's own records.
_FREE_BYTES_MIN = 256 << 20

_log = structlog.get_logger("images")


class ImportedImageRecords(Protocol):
    """The BBS's records of imported images."""

    async def list(self) -> ListImportedImagesReply: ...

    async def poll(self) -> ListImportedImagesReply:
        """Like `list`, but a large cluster reports a change only after a few seconds."""

    async def report(self, digest: str, held: bool) -> None:
        """Reports whether this cell has the complete image."""


class LocalCache(Protocol):
    """This cell's unpacked images. `store.ImageStore` implements this protocol."""

    @property
    def blobs(self) -> Path: ...

    def cached(self) -> Sequence[CachedImage]: ...

    async def remove(self, digests: Collection[str]) -> None: ...


@dataclass(frozen=True)
class FoundImage:
    """An imported image that is available to this cell."""

    manifest: ImageManifest
    document: bytes
    holders: Sequence[ImageHolder]  # empty if this cell stores the image


@dataclass(frozen=True)
class StoredImages:
    """The state of this cell's copies, by digest."""

    records: Mapping[str, ImportedImage]  # all imported images in the cluster
    removed: set[str]  # the BBS no longer lists them
    needed: set[str]  # a container uses them, or they are set aside
    set_aside: set[str]  # without those that a container uses


class ImageCopies:
    def __init__(
        self,
        cell_id: str,
        kept: ImportedImageStore,
        bbs: ImportedImageRecords,
        dialer: Dialer,
        clock: Clock,
        run_blocking: RunBlocking,
        cache: Callable[[], LocalCache],
    ) -> None:
        self._cache = cache
        self._unlisted_since: dict[str, float] = {}
        self._cell_id = cell_id
        self._kept = kept
        self._bbs = bbs
        self._dialer = dialer
        self._clock = clock
        self._run_blocking = run_blocking
        self._lacking_since: dict[str, float] = {}
        self._marked: set[tuple[str, int]] = set()
        self._set_aside: dict[str, float] = {}
        self._clean_at = 0.0
        self._turns = itertools.count()

    @property
    def blobs(self) -> Path:
        return self._kept.blobs

    async def find(self, digest: str) -> FoundImage | None:
        """Find an imported image.

        Return None if it is not imported or the BBS is unreachable. A registry may still have it.
        """
        if self._kept.has(digest):
            document = await self._run_blocking(lambda: self._kept.document(digest))
            return FoundImage(read_manifest(document), document, ())
        try:
            listed = await self._bbs.list()
        except DomainError as error:
            _log.info("image.lookup_failed", digest=digest, why=error.message)
            return None
        image = next((each for each in listed.images if each.digest == digest), None)
        if image is None:
            return None
        holders = self._holders(image, listed)
        if not holders:
            cells = ", ".join(image.cell_ids) or "none"
            why = f"no cell that stores this imported image is available (stored on: {cells})"
            raise ImageAttemptError(ImageFault.UNREACHABLE, why, is_transient=True)
        document = await self._document(digest, holders)
        return FoundImage(read_manifest(document), document, holders)

    async def bring(self, found: FoundImage, blobs: Path, work: Path) -> Path:
        """Return a directory with all of the image's blobs.

        This is the cell's own store if it has the image. Otherwise the missing blobs are fetched
        into `blobs`.
        """
        if not found.holders:
            return self._kept.blobs
        (blobs / "sha256").mkdir(mode=0o700, exist_ok=True)
        parts = [Blob(found.manifest.digest, len(found.document), ""), *found.manifest.blobs]
        for part in parts:
            target = blobs / part.digest.replace(":", "/")
            with suppress(OSError):  # another image that this cell stores may have the same blob
                os.link(self._kept.path(part.digest), target)
            if not target.exists():
                arriving = BlobWriter(part, work / "arriving", target)
                try:
                    await self._fetch(arriving, part.digest, found.holders)
                except InvalidImageError as error:
                    raise _corrupt_copy_error(found.holders[0], str(error)) from None
        return blobs

    async def remove_corrupt(self, found: FoundImage) -> bool:
        """Removes this cell's copy if it is corrupt on disk. Returns whether it was."""
        if found.holders:
            return False
        return await self._run_blocking(lambda: self._kept.remove_corrupt(found.manifest))

    async def keep(self) -> None:
        """Replicates images every few seconds, until cancelled."""
        while True:
            await asyncio.sleep(_CHECK_EVERY_S)
            try:
                await self.check()
            except DomainError as error:
                _log.info("images.sync_failed", why=error.message)
            except (OSError, InvalidImageError, ImageAttemptError) as error:
                _log.warning("images.copy_failed", why=str(error))

    async def check(self) -> None:
        now, listed = self._clock.wall(), await self._bbs.poll()
        here = await self._run_blocking(self._kept.digests)
        await self._run_blocking(lambda: self._follow_epoch(here, listed, now))
        protected = self._protected(here, listed) | self._set_aside.keys()
        await self._run_blocking(lambda: self._kept.seen(protected, now))
        for image in listed.images:
            is_here = image.digest in here
            if is_here != (self._cell_id in image.cell_ids):
                await self._bbs.report(image.digest, is_here)
        if now >= self._clean_at:
            self._clean_at = now + _CLEAN_EVERY_S
            await self._run_blocking(lambda: self._kept.clean(now - _UNWANTED_FOR_S))
            await self._remove_unpacked({*protected, *(each.digest for each in listed.images)})
        present = {cell.cell_id for cell in listed.cells} - {self._cell_id}
        failures: list[Exception] = []
        for image in (each for each in listed.images if each.digest not in here):
            try:
                if not present.intersection(image.cell_ids):
                    await self._rescue(image)
                elif self._is_due(image, listed):
                    await self._copy(image, listed)
            except (OSError, InvalidImageError, ImageAttemptError) as error:
                failures.append(error)  # continue to replicate the other images
        if failures:
            raise failures[0]

    async def survey(self) -> StoredImages:
        """Return the state of this cell's copies.

        The BBS is read last, so an image that arrives meanwhile does not appear as removed.
        """
        recorded = await self._run_blocking(self._kept.recorded)
        now, listed = self._clock.wall(), await self._bbs.list()
        records = {each.digest: each for each in listed.images}
        removed = recorded - records.keys()
        aside = {
            *await self._run_blocking(lambda: self._kept.set_aside(removed, listed.epoch, now))
        }
        held = {each.digest for each in self._cache().cached() if each.holders}
        return StoredImages(records, removed, held | aside, aside - held)

    def _follow_epoch(
        self, here: Collection[str], listed: ListImportedImagesReply, now: float
    ) -> None:
        """Record the epoch that lists each stored image.

        An image that is missing in a new epoch may be newer than the restored BBS. Blocking.
        """
        known = {(each.digest, listed.epoch) for each in listed.images if each.digest in here}
        self._kept.set_epoch([digest for digest, _ in known - self._marked], listed.epoch)
        self._kept.note_recorded([digest for digest, _ in known])
        self._marked, before = known, self._set_aside
        unlisted = set(here).difference(each.digest for each in listed.images)
        self._set_aside = self._kept.set_aside(unlisted, listed.epoch, now)
        for digest in sorted(self._set_aside.keys() - before):
            _log.warning("image.set_aside", digest=digest)

    def alarms(self) -> Iterator[Alarm]:
        """Yield an alarm about images that were set aside.

        It omits their digests, because every user can read alarms and a digest is enough to run an
        image.
        """
        if self._set_aside:
            until = datetime.fromtimestamp(min(self._set_aside.values()), UTC)
            yield Alarm(
                kind="image_set_aside",
                what=f"the restored cluster does not list {len(self._set_aside)} of its imported "
                f"images. It retains them until {until:%Y-%m-%d}, and logs them as image.set_aside",
                fix="import or push the images that you still need again",
                is_warning=True,
            )

    async def _remove_unpacked(self, wanted: Collection[str]) -> None:
        """Evict the built images that the cluster has removed. No new container can use them."""
        built = {each.digest for each in self._cache().cached() if each.is_built}
        if unwanted := built.difference(wanted):
            await self._cache().remove(unwanted)

    def _protected(self, here: Collection[str], listed: ListImportedImagesReply) -> set[str]:
        """Return the images that cleanup must retain.

        These are the images that the BBS lists or a container uses, and those that this agent has
        seen unused for less than an hour.
        """
        wanted = {image.digest for image in listed.images}
        wanted |= {image.digest for image in self._cache().cached() if image.holders}
        now = self._clock.monotonic()
        since = {each: self._unlisted_since.get(each, now) for each in here if each not in wanted}
        self._unlisted_since = since
        return {each for each in here if now - since.get(each, now) < _UNWANTED_FOR_S}

    async def _rescue(self, image: ImportedImage) -> None:
        """Recover an image from this cell's cache when no cell that stores it is present.

        This never uses an image from a registry: any user can register its digest, and it may be
        private.
        """
        if not any(
            each.digest == image.digest and each.is_imported for each in self._cache().cached()
        ):
            return
        require_disk_space(self._kept.folder, image.size)
        blobs = self._cache().blobs
        if await self._run_blocking(lambda: self._kept.adopt(image.digest, blobs)):
            await self._bbs.report(image.digest, held=True)
            _log.info("image.rescued", digest=image.digest, names=list(image.names))

    def _is_due(self, image: ImportedImage, listed: ListImportedImagesReply) -> bool:
        if lacking(image, listed.cells) <= 0:
            self._lacking_since.pop(image.digest, None)
            return False
        now = self._clock.monotonic()
        since = self._lacking_since.setdefault(image.digest, now)
        return should_copy_next(self._cell_id, image, listed.cells, now - since)

    async def _copy(self, image: ImportedImage, listed: ListImportedImagesReply) -> None:
        holders = self._holders(image, listed)
        document = await self._document(image.digest, holders)
        found = read_manifest(document)
        with self._kept.arriving(found):
            missing = await self._run_blocking(lambda: self._link_cached(found))
            require_disk_space(self._kept.folder, sum(blob.size for blob in missing))
            for blob in missing:
                await self._fetch(self._kept.begin(blob), blob.digest, holders)
            await self._run_blocking(lambda: self._kept.finish(document))
        await self._bbs.report(image.digest, held=True)
        _log.info("image.copied", digest=image.digest, names=list(image.names))

    def _link_cached(self, found: ImageManifest) -> list[Blob]:
        """Adds the blobs that this cell has already pulled. Returns the missing ones."""
        for blob in self._kept.missing(found):
            with suppress(FileNotFoundError):
                self._kept.link(blob, self._cache().blobs / blob.digest.replace(":", "/"))
        return self._kept.missing(found)

    def _holders(
        self, image: ImportedImage, listed: ListImportedImagesReply
    ) -> Sequence[ImageHolder]:
        """Return the image's holders, rotated so that each attempt starts with another one."""
        others = [
            cell
            for cell in listed.cells
            if cell.cell_id in image.cell_ids and cell.cell_id != self._cell_id
        ]
        first = next(self._turns) % max(1, len(others))
        return [*others[first:], *others[:first]]

    async def _document(self, digest: str, holders: Sequence[ImageHolder]) -> bytes:
        document = b""
        async for data in self._pieces(digest, holders[0]):
            document += data
            if len(document) > DOCUMENT_BYTES_MAX:
                break
        if digest_of(document) != digest:
            raise _corrupt_copy_error(holders[0], "the manifest does not match its digest")
        return document

    async def _fetch(
        self, arriving: BlobWriter, digest: str, holders: Sequence[ImageHolder]
    ) -> None:
        await receive(arriving, self._pieces(digest, holders[0]), self._run_blocking)

    async def _pieces(self, digest: str, holder: ImageHolder) -> AsyncIterator[bytes]:
        request = FetchBlobRequest(digest=digest)
        try:
            async for reply in self._dialer.stream(holder.address, BlobApi.FETCH, request, None):
                yield reply.data
        except DomainError as error:
            why = f"cannot fetch the imported image from cell {holder.cell_id}: {error.message}"
            raise ImageAttemptError(ImageFault.UNREACHABLE, why, is_transient=True) from None


async def receive(
    arriving: BlobWriter, pieces: AsyncIterator[bytes], run_blocking: RunBlocking
) -> None:
    """Writes one blob, reading each chunk after the last is written. Raises InvalidImageError."""
    try:
        while arriving.left:
            async with asyncio.timeout(_SILENT_S_MAX):
                piece = await anext(pieces, b"")
            if not piece:
                raise InvalidImageError("a blob is truncated")
            await run_blocking(_writer_of(arriving, piece))
        await run_blocking(arriving.finish)
    except TimeoutError:
        why = f"the transfer stalled: no data was received for {_SILENT_S_MAX:.0f} s"
        raise ImageAttemptError(ImageFault.UNREACHABLE, why, is_transient=True) from None
    finally:
        arriving.give_up()


def require_disk_space(folder: Path, needed_bytes: int) -> None:
    """Raises ImageAttemptError."""
    if (free := free_bytes(folder)) < needed_bytes + _FREE_BYTES_MIN:
        raise refusals.no_disk_space(needed_bytes + _FREE_BYTES_MIN, free)


def _corrupt_copy_error(holder: ImageHolder, why: str) -> ImageAttemptError:
    """Return a transient error, so that the next attempt starts with another holder."""
    why = f"the copy of this imported image on cell {holder.cell_id} is corrupt: {why}"
    return ImageAttemptError(ImageFault.UNREACHABLE, why, is_transient=True)


def _writer_of(arriving: BlobWriter, piece: bytes) -> Callable[[], None]:
    return lambda: arriving.add(piece)
