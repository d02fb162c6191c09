"""The image cache on a cell's disk: its contents, the containers that use them, and eviction.

    blobs/sha256/HEX      blobs from registries; a layer is pulled once for all images
    ready/HEX/            one unpacked image: rootfs, config.json, record.json, names, synced
    aliases/HEX -> HEX    an index, and the image in it for this cell's platform
    holds/HANDLE -> HEX   a container, and the image that it uses
    work/                 pulls in progress; emptied when the agent starts

HEX is the digest of a manifest. An image in `ready` is complete, because a single rename puts it
there. Containers do not wait for their image to be synced to disk, so an image that was not yet
synced when the machine crashed is recognised by its boot id and removed. Aliases and holds are
dangling symbolic links, which serve as small files that are written atomically.

A built image shares files with its base image (`base_sharing.py`). Only the base's size includes
them, so a base is never removed before the images that share its files.
"""

import asyncio
import hashlib
import json
import os
import shutil
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass
from pathlib import Path

import structlog

from diegod.cellruntime.images import image_config
from diegod.cellruntime.images.image import CachedImage, Image
from diegod.cellruntime.images.manifest import DOCUMENT_BYTES_MAX, ImageManifest
from diegod.cellruntime.images.tools import free_bytes, sync
from diegod.cellruntime.interfaces import RunBlocking
from diegod.models.cluster.disk_reserves import eviction_bytes
from diegod.models.definitions import built_images
from diegod.models.definitions.image_reference import without_digest
from diegod.world import Clock
from diegod.world.atomic_files import write_atomically

_log = structlog.get_logger("images")

#: The name of a base that was unpacked from the layers of a built image.
BASE_NAME = f"{built_images.PREFIX}base"
_SYNCED = "synced"
_NAMES = "names"
_NAMES_MAX = 100  # a user may give each identical build a new tag
_FOLDERS = ("blobs", "ready", "aliases", "holds", "work")


@dataclass(frozen=True)
class Sharing:
    """The conditions under which other cells may fetch an image from this cell.

    An image that was pulled with this cell's own credentials has no such record.
    """

    repository: str  # HOST/PATH that it was pulled from; the peer must name the same
    needs_login: bool  # pulled with the cluster's login; the registry must authorize the peer
    documents: Sequence[str]  # digests of its index, manifest and config as the registry has them


@dataclass(frozen=True)
class ImageRecord:
    """The metadata that a cell stores for an image."""

    size: int  # the total size of the files, in bytes
    blobs: Collection[str]  # HEX of the blobs that the image was unpacked from
    name: str = ""  # the rootfs reference of the first pull
    sharing: Sharing | None = None
    is_imported: bool = False
    domain: str = ""  # set for a built image
    base: str = ""  # HEX of the image whose files it shares


def built_record(found: ImageManifest, name: str, size: int, base: Image | None) -> ImageRecord:
    blobs = frozenset(map(_hex, (found.digest, *(blob.digest for blob in found.blobs))))
    shared = _hex(base.digest) if base else ""
    return ImageRecord(size, blobs, name, is_imported=True, domain=found.domain, base=shared)


@dataclass
class _CacheEntry:
    image: Image
    record: ImageRecord
    added_at: float
    used_at: float
    is_synced: bool
    names: list[str]  # the references that requested the image, oldest first


class ImageCache:
    def __init__(
        self,
        folder: Path,
        size_max: int,
        clock: Clock,
        run_blocking: RunBlocking,
        boot_id: str,
    ) -> None:
        self._folder = folder
        self._size_max = size_max
        self._clock = clock
        self._run_blocking = run_blocking
        self._boot_id = boot_id
        self._kept: dict[str, _CacheEntry] = {}
        self._aliases: dict[str, str] = {}
        self._holds: dict[str, str] = {}
        self._trimming = asyncio.Lock()

    @property
    def blobs(self) -> Path:
        return self._folder / "blobs"

    @property
    def work(self) -> Path:
        return self._folder / "work"

    async def open(self) -> None:
        """Load the images of the previous agent, and remove incomplete ones."""
        await self._run_blocking(self._open)

    def find(self, digest: str) -> Image | None:
        """Find an image by the digest of its manifest or of its index."""
        hex_digest = _hex(digest)
        kept = self._kept.get(self._aliases.get(hex_digest, hex_digest))
        return None if kept is None else kept.image

    def find_base(self, layers: Collection[str], diff_ids: tuple[str, ...]) -> Image | None:
        """Return an image that consists of exactly these layers, and is not a built image."""
        names = set(map(_hex, layers))
        for kept in self._kept.values():
            if not kept.record.domain and names.issubset(kept.record.blobs):
                config = kept.image.root.with_name("config.json").read_bytes()
                if image_config.diff_ids(config) == diff_ids:
                    return kept.image
        return None

    def blob_names(self, image: Image) -> Collection[str]:
        return self._kept[_hex(image.digest)].record.blobs

    def paths_of(self, digest: str) -> list[Path]:
        """Return the directory of a cached image, and its blobs."""
        blobs = (self.blobs / "sha256" / each for each in self._kept[_hex(digest)].record.blobs)
        return [self._folder / "ready" / _hex(digest), *blobs]

    def shared_blob(self, digest: str, repository: str, *, is_authorized: bool) -> Path | None:
        """Return the blob's path if a peer may fetch it.

        `is_authorized` means that the registry has authorized the peer.
        """
        for kept in self._kept.values():
            sharing = kept.record.sharing
            if sharing is None or sharing.repository != repository:
                continue
            if _hex(digest) in kept.record.blobs and (is_authorized or not sharing.needs_login):
                return self.blobs / "sha256" / _hex(digest)
        return None

    def add(self, made: Path, digest: str, record: ImageRecord) -> Image:
        """Move a directory with `rootfs` and `config.json` into the cache."""
        fields = {
            "size": record.size,
            "blobs": sorted(record.blobs),
            "name": record.name,
            "boot_id": self._boot_id,
            "sharing": record.sharing and asdict(record.sharing),
            "is_imported": record.is_imported,
            "domain": record.domain,
            "base": record.base,
        }
        (made / "record.json").write_text(json.dumps(fields))
        hex_digest = _hex(digest)
        if hex_digest not in self._kept:
            made.rename(self._folder / "ready" / hex_digest)
            self._kept[hex_digest] = self._read(hex_digest)
            if record.base:
                self._use(hex_digest)
        return self._kept[hex_digest].image

    def add_name(self, image: Image, rootfs: str) -> None:
        """Record another name of the image.

        Names are only for display, so losing one in a power failure is harmless.
        """
        kept = self._kept.get(_hex(image.digest))
        if kept is None or rootfs in kept.names or len(kept.names) >= _NAMES_MAX:
            return
        kept.names.append(rootfs)
        path = self._folder / "ready" / _hex(image.digest) / _NAMES
        write_atomically(path, "\n".join(kept.names))

    def alias(self, digest: str, image: Image) -> None:
        if digest != image.digest:
            _link(self._folder / "aliases" / _hex(digest), _hex(image.digest))
            self._aliases[_hex(digest)] = _hex(image.digest)

    def hold(self, handle: str, image: Image) -> None:
        """Protect the image from eviction until it is released, even across agent restarts."""
        if self._holds.get(handle) == _hex(image.digest):
            return
        _link(self._folder / "holds" / handle, _hex(image.digest))
        self._holds[handle] = _hex(image.digest)
        self._use(self._holds[handle])

    def release(self, handle: str) -> None:
        hex_digest = self._holds.pop(handle, None)
        if hex_digest is not None:
            (self._folder / "holds" / handle).unlink(missing_ok=True)
            self._use(hex_digest)

    def holders(self) -> Collection[str]:
        return list(self._holds)

    def held_by(self, holder: str) -> Image:
        return self._kept[self._holds[holder]].image

    def _holders_by_image(self) -> dict[str, list[str]]:
        holders: dict[str, list[str]] = {}
        for handle, hex_digest in self._holds.items():
            holders.setdefault(hex_digest, []).append(handle)
            if (kept := self._kept.get(hex_digest)) and kept.record.base:
                holders.setdefault(kept.record.base, []).append(handle)
        return holders

    def images(self) -> Sequence[CachedImage]:
        holders = self._holders_by_image()
        return [
            CachedImage(
                kept.image.digest,
                kept.record.name,
                kept.record.size,
                kept.used_at,
                holders.get(hex_digest, ()),
                tuple(kept.names),
                kept.record.is_imported,
                bool(kept.record.domain),
            )
            for hex_digest, kept in self._kept.items()
        ]

    async def remove(self, digests: Collection[str], wanted: Collection[str] = ()) -> None:
        """Remove the given images unless they are in use, and the blobs that only they need.

        `wanted` has the same meaning as in `trim`.
        """
        async with self._trimming:
            blobs = await self._run_blocking(self._blob_files)
            unheld = set(map(_hex, digests)).intersection(self._kept) - set(
                self._holders_by_image()
            )
            unheld |= {each for each, kept in self._kept.items() if kept.record.base in unheld}
            own: set[str] = set()
            doomed = []
            for each in unheld:
                own.update(self._kept.pop(each).record.blobs)
                doomed.append(self._move_to_trash(self._folder / "ready" / each))
            spare = self._unreferenced(own.intersection(blobs)).difference(wanted)
            doomed += [self._move_to_trash(self.blobs / "sha256" / each) for each in spare]
            await self._run_blocking(lambda: _remove(doomed))

    async def disk_bytes(self) -> int:
        """Return the disk usage of the images and their blobs."""
        blobs = await self._run_blocking(self._blob_files)
        unpacked = sum(kept.record.size for kept in self._kept.values())
        return unpacked + sum(file.st_size for file in blobs.values())

    async def settle(self) -> None:
        """Sync new images to disk, so that they survive a host crash."""
        if fresh := [each for each, kept in self._kept.items() if not kept.is_synced]:
            await sync(self._folder)
            for hex_digest in set(fresh).intersection(self._kept):
                (self._folder / "ready" / hex_digest / _SYNCED).touch()
                self._kept[hex_digest].is_synced = True

    async def remove_corrupt(self, blobs: Iterable[str]) -> bool:
        """Removes the blobs that do not match their digests. Returns whether there were any."""
        return await self._run_blocking(lambda: self._remove_corrupt(blobs))

    async def trim(self, needed_bytes: int = 0, wanted: Collection[str] = ()) -> None:
        """Evict the least recently used images until the cache is within its limit.

        `needed_bytes` is the disk space that must also be free. `wanted` has the HEX of the blobs
        that running pulls need.
        """
        async with self._trimming:
            await self._trim(needed_bytes, wanted)

    async def evict_superseded(self, wanted: Collection[str]) -> None:
        """Evict images whose names have newer images, long before the disk is full.

        Otherwise, old base images would use the space that a database needs for its backups.
        The blobs of an interrupted pull remain, so that the next attempt does not start again.
        """
        async with self._trimming:
            needed_bytes = eviction_bytes(shutil.disk_usage(self._folder).total)
            if free_bytes(self._folder) < needed_bytes:
                await self._trim(needed_bytes, wanted, spares_newest=True)

    def _newest(self) -> set[str]:
        """Return the image that was added last for each name, and the bases of those."""
        oldest_first = sorted(self._kept.items(), key=lambda item: item[1].added_at)
        by_name = {without_digest(name): each for each, kept in oldest_first for name in kept.names}
        newest = {each for name, each in by_name.items() if name != BASE_NAME}
        return newest | {self._kept[each].record.base for each in newest}

    async def _trim(
        self, needed_bytes: int, wanted: Collection[str], *, spares_newest: bool = False
    ) -> None:
        files = await self._run_blocking(self._blob_files)
        # Removing a blob frees nothing if a stored image has a hard link to it.
        blobs = {each: file.st_size if file.st_nlink == 1 else 0 for each, file in files.items()}
        size = sum(blobs.values()) + sum(kept.record.size for kept in self._kept.values())
        excess = max(size - self._size_max, needed_bytes - free_bytes(self._folder))
        if excess > 0:
            # A pull that converts the manifest format creates blobs whose digests it does not know.
            removable = {
                each: size
                for each, size in blobs.items()
                if each not in wanted and (not wanted or files[each].st_size > DOCUMENT_BYTES_MAX)
            }
            if spares_newest:
                for each in self._unreferenced(removable):
                    del removable[each]
            doomed = [*self._evict(removable, excess, self._newest() if spares_newest else ())]
            await self._run_blocking(lambda: _remove(doomed))

    def _evict(
        self, blobs: Mapping[str, int], excess: int, spared: Collection[str]
    ) -> Iterator[Path]:
        """Yields paths to delete, each already moved away so that no container can get it."""
        protected = {*self._holders_by_image(), *spared}
        unheld = sorted(self._kept.keys() - protected, key=self._eviction_order)
        unwanted: set[str] = set()
        while True:
            for each in self._unreferenced(blobs) - unwanted:
                excess -= blobs[each]
                unwanted.add(each)
                yield self._move_to_trash(self.blobs / "sha256" / each)
            if excess <= 0 or not unheld:
                return
            oldest = unheld.pop(0)
            excess -= self._kept.pop(oldest).record.size
            yield self._move_to_trash(self._folder / "ready" / oldest)

    def _unreferenced(self, blobs: Iterable[str]) -> set[str]:
        return set(blobs).difference(*(kept.record.blobs for kept in self._kept.values()))

    def _move_to_trash(self, path: Path) -> Path:
        away = self.work / f"removed-{path.parent.name}-{path.name}"
        path.rename(away)
        return away

    def _eviction_order(self, hex_digest: str) -> tuple[float, bool]:
        kept = self._kept[hex_digest]
        return kept.used_at, not kept.record.base

    def _use(self, hex_digest: str) -> None:
        if kept := self._kept.get(hex_digest):
            kept.used_at = self._clock.wall()
            os.utime(self._folder / "ready" / hex_digest, (kept.used_at, kept.used_at))
            self._use(kept.record.base)

    def _blob_files(self) -> dict[str, os.stat_result]:
        with suppress(FileNotFoundError), os.scandir(self.blobs / "sha256") as entries:
            return {entry.name: entry.stat() for entry in entries}
        return {}

    def _remove_corrupt(self, blobs: Iterable[str]) -> bool:
        paths = [path for each in blobs if (path := self.blobs / "sha256" / each).exists()]
        spoiled = [path for path in paths if _digest(path) != path.name]
        _remove(spoiled)
        return bool(spoiled)

    def _open(self) -> None:
        for name in _FOLDERS:
            (self._folder / name).mkdir(mode=0o700, parents=True, exist_ok=True)
        _remove(self.work.iterdir())
        for folder in (self._folder / "ready").iterdir():
            try:
                self._kept[folder.name] = self._read(folder.name)
            except (ValueError, KeyError, TypeError, FileNotFoundError) as error:
                _log.warning("image.removed", digest=folder.name, reason=str(error))
                _remove([folder])
        self._aliases = self._links("aliases")
        self._holds = self._links("holds")

    def _links(self, kind: str) -> dict[str, str]:
        """Return the links whose image is still cached."""
        links = {path: os.readlink(path) for path in (self._folder / kind).iterdir()}
        for path, hex_digest in links.items():
            if hex_digest not in self._kept:
                path.unlink()
        return {path.name: each for path, each in links.items() if each in self._kept}

    def _read(self, hex_digest: str) -> _CacheEntry:
        """Raises ValueError, among others, if the entry is not reliable."""
        folder = self._folder / "ready" / hex_digest
        fields = json.loads((folder / "record.json").read_bytes())
        is_synced = (folder / _SYNCED).exists()
        if not is_synced and fields["boot_id"] != self._boot_id:
            raise ValueError("the machine crashed before the image was synced to disk")
        config = image_config.read((folder / "config.json").read_bytes())
        name = fields.get("name", "")
        sharing = Sharing(**fields["sharing"]) if fields.get("sharing") else None
        base_root = folder.with_name(fields["base"]) / "rootfs" if fields.get("base") else None
        return _CacheEntry(
            Image(
                f"sha256:{hex_digest}",
                folder / "rootfs",
                config,
                fields.get("domain", ""),
                base_root,
            ),
            ImageRecord(
                fields["size"],
                frozenset(fields["blobs"]),
                name,
                sharing,
                fields.get("is_imported", False),
                fields.get("domain", ""),
                fields.get("base", ""),
            ),
            (folder / "record.json").stat().st_mtime,
            folder.stat().st_mtime,
            is_synced,
            _names(folder / _NAMES) or [name][: bool(name)],
        )


def _names(path: Path) -> list[str]:
    with suppress(FileNotFoundError):
        return path.read_text(errors="replace").splitlines()
    return []


def _hex(digest: str) -> str:
    return digest.removeprefix("sha256:")


def _digest(path: Path) -> str:
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


def _link(path: Path, target: str) -> None:
    with suppress(FileExistsError):
        path.symlink_to(target)
        return
    path.unlink()
    path.symlink_to(target)


def _remove(paths: Iterable[Path]) -> None:
    for path in paths:
        if path.is_dir() and not path.is_symlink():
            shutil.rmtree(path)
        else:
            path.unlink()
