"""Reads and writes the backup file format.

    diegod backup 1\\n                 the file type and format version
    {"cluster_id": …}\\n               the manifest: JSON on one line
    BLAKE2b of the two lines\\n        64 hexadecimal digits
    data                              a compacted LMDB environment, up to the end of the file

The manifest holds the size and digest of the data, so any change to the file is detected. A backup
is written to a temporary file, synced and renamed, so a file with the final name is complete.
"""

import hashlib
import json
import os
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import asdict, dataclass, fields
from pathlib import Path
from typing import Any, BinaryIO

from diegod.raftbbs.store.environment import DATA_FILE
from diegod.world.atomic_files import sync_directory

FORMAT = 1
_MAGIC = b"diegod backup %d\n" % FORMAT
_MAGIC_ANY = b"diegod backup "
_DIGEST_BYTES = 32
_MANIFEST_BYTES_MAX = 1 << 20
PIECE_BYTES = 256 << 10
_MODE = 0o600
_ASIDE = ".part"


class BackupRefused(Exception):  # noqa: N818 - a refusal in the words of the operator
    """The file is not a backup, or is damaged. The message gives the reason."""


@dataclass(frozen=True, kw_only=True)
class Manifest:
    """Describes a backup's source, and the expected size and digest of its data."""

    cluster_id: str
    cluster_name: str
    member_id: str
    epoch: int
    revision: int
    applied_index: int
    applied_term: int
    replicated_time_ns: int
    taken_at_s: float  # the member's wall clock time
    store_format: int
    state_hash: str
    counts: Mapping[str, int]  # table -> number of values
    key_names: tuple[str, ...] = ()  # the keys that its values are encrypted with
    version: str = ""  # the diegod version that took the backup
    size: int
    digest: str


def header(manifest: Manifest) -> bytes:
    """Return the lines that precede the data."""
    line = json.dumps(asdict(manifest), sort_keys=True).encode() + b"\n"
    return _MAGIC + line + _digest(_MAGIC + line).encode() + b"\n"


def pieces(manifest: Manifest, data: BinaryIO) -> Iterator[bytes]:
    """Yield the complete file in chunks."""
    yield header(manifest)
    while piece := data.read(PIECE_BYTES):
        yield piece


def write(path: Path, whole: Iterable[bytes]) -> None:
    """Write a new backup file. A failure leaves no file behind."""
    aside = temporary_path(path)
    try:
        with open(aside, "wb", opener=_private) as file:
            for piece in whole:
                file.write(piece)
            file.flush()
            os.fsync(file.fileno())
        finalize_file(aside, path)
    finally:
        aside.unlink(missing_ok=True)


def temporary_path(path: Path) -> Path:
    """Return the temporary path that a file is written to before it is renamed."""
    return path.with_name(path.name + _ASIDE)


def finalize_file(aside: Path, path: Path) -> None:
    """Give a complete file its final name.

    Raises FileExistsError, so that no backup is overwritten.
    """
    os.link(aside, path)
    aside.unlink()
    sync_directory(path.parent)


def is_backup(path: Path) -> bool:
    """Whether the path is a regular file that starts like a backup. A pipe is not read."""
    if not path.is_file():
        return False
    with path.open("rb") as file:
        return re.fullmatch(_MAGIC_ANY + rb"\d+\n", file.readline(32)) is not None


def read_manifest(path: Path) -> Manifest:
    """Read a file's manifest. Only the size of the data is checked."""
    with path.open("rb") as file:
        manifest = _read_header(file, path)
        there = os.fstat(file.fileno()).st_size - file.tell()
    if there != manifest.size:
        raise BackupRefused(
            f"{path} is damaged: it should contain {manifest.size} bytes of data, but has {there}"
        )
    return manifest


def extract(path: Path, folder: Path) -> Manifest:
    """Durably extract a backup's data to a directory as a store file, and verify its digest."""
    manifest = read_manifest(path)
    with open(folder / DATA_FILE, "xb", opener=_private) as target:
        for piece in _data(path, manifest):
            target.write(piece)
        target.flush()
        os.fsync(target.fileno())
    return manifest


def require_intact(path: Path) -> Manifest:
    """Verify the entire file, and return its manifest."""
    manifest = read_manifest(path)
    for _ in _data(path, manifest):
        pass
    return manifest


def _data(path: Path, manifest: Manifest) -> Iterator[bytes]:
    """Yield the data after the header. It is verified only when the iteration finishes."""
    digest = hashlib.blake2b(digest_size=_DIGEST_BYTES)
    with path.open("rb") as source:
        _read_header(source, path)
        while piece := source.read(PIECE_BYTES):
            digest.update(piece)
            yield piece
    if digest.hexdigest() != manifest.digest:
        raise BackupRefused(
            f"{path} is damaged: its data does not match the digest in its manifest"
        )


def data_digest(path: Path) -> tuple[int, str]:
    """Return the size and digest of a store file, for its manifest."""
    with path.open("rb") as file:
        digest = hashlib.file_digest(file, lambda: hashlib.blake2b(digest_size=_DIGEST_BYTES))
        return file.tell(), digest.hexdigest()


def _read_header(file: BinaryIO, path: Path) -> Manifest:
    magic = file.readline(len(_MAGIC))
    if magic != _MAGIC:
        if magic.startswith(_MAGIC_ANY):
            raise BackupRefused(f"{path} uses the backup format of a newer version of diegod")
        raise BackupRefused(f"{path} is not a BBS backup (or its first line is damaged)")
    line, digest = file.readline(_MANIFEST_BYTES_MAX), file.readline(2 * _DIGEST_BYTES + 1)
    if digest != _digest(magic + line).encode() + b"\n":
        raise BackupRefused(f"{path} is damaged: its manifest does not match its checksum")
    return _manifest(json.loads(line))


def _manifest(record: dict[str, Any]) -> Manifest:
    """Parse a manifest, and ignore fields that a later version of the format may have added."""
    known = {field.name: record[field.name] for field in fields(Manifest) if field.name in record}
    return Manifest(**{**known, "key_names": tuple(record["key_names"])})


def _digest(data: bytes) -> str:
    return hashlib.blake2b(data, digest_size=_DIGEST_BYTES).hexdigest()


def _private(path: str, flags: int) -> int:
    return os.open(path, flags | os.O_CLOEXEC, _MODE)
