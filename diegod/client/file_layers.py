"""Packs local files into a file layer, which `Client.imported_images.add_layer` uploads.

The same names, contents, modes and owners give the same digest on every machine. Modification times
are left out, because a checkout changes them. Files are read twice, for the digest and for the
upload, so nothing is written to the local disk.
"""

import hashlib
import os
import stat
import tarfile
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from diegod.client.image_archives import ArchivedImage, Part
from diegod.models import limits
from diegod.models.definitions import file_layers
from diegod.models.definitions.file_layers import ROOT

END_OF_ARCHIVE = bytes(2 * tarfile.BLOCKSIZE)
_CHUNK_BYTES = 1 << 20


class PackingError(ValueError):
    """The files cannot be packed. The message names the path and the reason."""


class LayerTooLargeError(PackingError):
    """The files exceed a limit."""


@dataclass(frozen=True, slots=True)
class LayerEntry:
    """A file, directory or symbolic link of a layer."""

    name: str  # relative to the top directory, with / as the separator; ROOT is that directory
    mode: int  # the type and the permissions, as in `st_mode`
    uid: int = 0
    gid: int = 0
    size: int = 0
    source: str = ""  # the local path of a file, or the target of a link
    content: bytes = b""  # of a file that has no local path


@dataclass(frozen=True)
class LocalTree:
    entries: Sequence[LayerEntry] = ()  # each directory precedes its contents
    skipped: Sequence[str] = ()  # sockets, pipes and devices
    unreadable: Sequence[str] = ()  # left out, because this user may not read them


@dataclass(frozen=True)
class FileLayer:
    domain: str
    image: ArchivedImage

    @property
    def digest(self) -> str:
        return self.image.digest


def scan_directory(directory: Path, excluded: Collection[str] = ()) -> LocalTree:
    """List a directory without following the links in it. Raises PackingError.

    `excluded` has the relative names of files and directories to leave out.
    """
    entries: list[LayerEntry] = []
    skipped: list[str] = []
    unreadable: list[str] = []
    waiting, size = [(ROOT, os.path.realpath(directory))], 0
    while waiting:
        name, path = waiting.pop()
        try:
            entry = _entry(name, path)
            if entry is not None and not _is_readable(entry, path):
                unreadable.append(name)
                continue
            children = sorted(os.listdir(path), key=os.fsencode) if _is_directory(entry) else []
        except OSError as error:
            raise _unreadable(path, error) from None
        if entry is None:
            skipped.append(name)
            continue
        entries.append(entry)
        size += entry.size
        _check_limits(directory, len(entries), size)
        for child in reversed(children):
            below = child if name == ROOT else f"{name}/{child}"
            if below not in excluded:
                waiting.append((below, os.path.join(path, child)))
    return LocalTree(entries, skipped, unreadable)


def scan_file(file: Path, name: str) -> LocalTree:
    """Return a tree that has only this file, as `name`. Raises PackingError."""
    try:
        entry = _entry(name, os.path.realpath(file))
    except OSError as error:
        raise _unreadable(str(file), error) from None
    if entry is None or not stat.S_ISREG(entry.mode):
        raise PackingError(f"{file} is not a regular file")
    if not _is_readable(entry, entry.source):
        return LocalTree(unreadable=[ROOT])
    _check_limits(file, 1, entry.size)
    return LocalTree([LayerEntry(ROOT, stat.S_IFDIR | 0o755), entry])


def without_needless_owner(entry: LayerEntry) -> LayerEntry:
    """Give an entry of a read-only layer to root, unless its owner decides who may read it.

    Two users who upload the same checkout then get the same digest.
    """
    access = {entry.mode >> shift & 0o5 for shift in (6, 3, 0)}
    is_needless = len(access) == 1 and not entry.mode & (stat.S_ISUID | stat.S_ISGID)
    return replace(entry, uid=0, gid=0) if is_needless else entry


def pack_layer(entries: Sequence[LayerEntry], domain: str) -> FileLayer:
    """Read the files, and return their layer. Raises PackingError, and so does its upload."""
    return layer_of([partial(_archive, entries, domain)], domain)


def layer_of(blobs: Sequence[Part], domain: str) -> FileLayer:
    """Read the blobs, each of which starts with the domain's header, and return their layer."""
    config = file_layers.CONFIG
    parts: dict[str, Part] = {
        f"sha256:{hashlib.sha256(config).hexdigest()}": partial(_in_chunks, [config])
    }
    described = []
    for blob in blobs:
        checksum, size = hashlib.sha256(), 0
        for chunk in blob():
            checksum.update(chunk)
            size += len(chunk)
        digest = f"sha256:{checksum.hexdigest()}"
        parts[digest] = partial(_verified, blob, digest)
        described.append((digest, size))
    total = sum(dict(described).values()) + len(config)
    return FileLayer(domain, ArchivedImage((), file_layers.manifest(described), parts, total))


def _entry(name: str, path: str) -> LayerEntry | None:
    found = os.lstat(path)
    entry = LayerEntry(name, found.st_mode, found.st_uid, found.st_gid)
    if stat.S_ISREG(found.st_mode):
        return replace(entry, size=found.st_size, source=path)
    if stat.S_ISLNK(found.st_mode):
        return replace(entry, mode=stat.S_IFLNK | 0o777, source=os.readlink(path))
    return entry if stat.S_ISDIR(found.st_mode) else None


def _is_directory(entry: LayerEntry | None) -> bool:
    return entry is not None and stat.S_ISDIR(entry.mode)


def _is_readable(entry: LayerEntry, path: str) -> bool:
    needed = os.R_OK | os.X_OK if _is_directory(entry) else os.R_OK
    return stat.S_ISLNK(entry.mode) or os.access(path, needed)


def _check_limits(path: Path, count: int, size: int) -> None:
    if count > limits.LAYER_FILES_MAX:
        raise LayerTooLargeError(f"{path} has more than {limits.LAYER_FILES_MAX:,} files")
    if size > limits.LAYER_GIB_MAX << 30:
        raise LayerTooLargeError(f"{path} is larger than {limits.LAYER_GIB_MAX} GiB")


def _unreadable(path: str, error: OSError) -> PackingError:
    return PackingError(f"cannot read {path}: {(error.strerror or str(error)).lower()}")


def _verified(blob: Part, digest: str) -> Iterator[bytes]:
    """Yield the blob's chunks, and verify the digest before the last one.

    A changed file is then reported as such, instead of as a corrupt blob.
    """
    checksum, previous = hashlib.sha256(), b""
    for chunk in _in_chunks(blob()):
        if previous:
            yield previous
        checksum.update(chunk)
        previous = chunk
    if f"sha256:{checksum.hexdigest()}" != digest:
        raise PackingError("a file changed during the upload")
    yield previous


def _in_chunks(pieces: Iterable[bytes]) -> Iterator[bytes]:
    """Join small pieces into chunks, because each chunk is one message."""
    buffer = bytearray()
    for piece in pieces:
        buffer += piece
        while len(buffer) >= _CHUNK_BYTES:
            yield bytes(buffer[:_CHUNK_BYTES])
            del buffer[:_CHUNK_BYTES]
    if buffer:
        yield bytes(buffer)


def _archive(entries: Sequence[LayerEntry], domain: str) -> Iterator[bytes]:
    yield file_layers.header(domain)
    for entry in entries:
        yield entry_header(entry)
        yield from entry_content(entry)
        yield padding(entry)
    yield END_OF_ARCHIVE


def entry_header(entry: LayerEntry) -> bytes:
    member = tarfile.TarInfo(entry.name)
    member.mode, member.uid, member.gid = stat.S_IMODE(entry.mode), entry.uid, entry.gid
    if stat.S_ISDIR(entry.mode):
        member.type = tarfile.DIRTYPE
    elif stat.S_ISLNK(entry.mode):
        member.type, member.linkname = tarfile.SYMTYPE, entry.source
    else:
        member.size = entry.size
    return member.tobuf(tarfile.GNU_FORMAT, "utf-8", "surrogateescape")


def padding(entry: LayerEntry) -> bytes:
    """Return the padding that follows the entry's content in the archive."""
    return bytes(-entry.size % tarfile.BLOCKSIZE)


def entry_content(entry: LayerEntry, end: int | None = None, start: int = 0) -> Iterator[bytes]:
    """Read the entry's content up to its listed size, so a log file may grow in the meantime."""
    left = (entry.size if end is None else end) - start
    if left <= 0:
        return
    if entry.content:
        yield entry.content[start : start + left]
        return
    try:
        with open(entry.source, "rb") as file:
            file.seek(start)
            while left:
                chunk = file.read(min(left, _CHUNK_BYTES))
                if not chunk:
                    raise PackingError(f"{entry.source} changed while it was being read")
                left -= len(chunk)
                yield chunk
    except OSError as error:
        raise _unreadable(entry.source, error) from None
