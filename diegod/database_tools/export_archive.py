"""The tar file in which `db export` packs the dumps of several databases, for any engine.

It starts with a manifest. A tar header precedes its data and has its size, so each dump is split
into the files DATABASE/000000, DATABASE/000001 and so on, of which only the last is not full.
Neither side then needs a temporary file, and `tar -xOf FILE DATABASE` prints one dump.
"""

import io
import json
import tarfile
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from itertools import count
from typing import IO, NamedTuple
from urllib.parse import quote

from diegod.database_tools import pipes
from diegod.database_tools.dump_packing import EXPORT_MANIFEST, checked, unpacked
from diegod.database_tools.layout import DATABASE
from diegod.database_tools.system import DatabaseToolError

#: A reader recognizes the last part by this size, so it cannot change.
PART_BYTES = 8 << 20
ARCHIVE_END = bytes(2 * tarfile.BLOCKSIZE)


def manifest_member(names: Sequence[str], now: float) -> bytes:
    return _member(EXPORT_MANIFEST, json.dumps({"databases": names}).encode(), now)


class DumpPacker:
    """Converts the dump of one database to members of the archive."""

    def __init__(self, database: str, now: float) -> None:
        self._names, self._now = _part_names(database), now
        self._held = bytearray()

    def add(self, data: bytes) -> bytes:
        self._held += data
        return b"".join(self.flush() for _ in range(len(self._held) // PART_BYTES))

    def flush(self) -> bytes:
        """Return the next part. Call it once after the last data."""
        part, self._held = self._held[:PART_BYTES], self._held[PART_BYTES:]
        return _member(next(self._names), bytes(part), self._now)


def _member(name: str, data: bytes, now: float) -> bytes:
    header = tarfile.TarInfo(name)
    header.size, header.mode, header.mtime = len(data), 0o600, int(now)
    return header.tobuf() + data + bytes(-len(data) % tarfile.BLOCKSIZE)


def _part_names(database: str) -> Iterator[str]:
    directory = quote(database, safe="").replace(".", "%2E")
    return (f"{directory}/{index:06}" for index in count())


class Upload(NamedTuple):
    names: list[str]  # of the databases to fill
    dumps: Iterator[Iterator[bytes]]  # one for each name. The next one ends the previous one
    only: str  # the database to select inside the dump


def read_upload(chunks: Iterator[bytes], detect: Callable[[bytes], str], only: str) -> Upload:
    """Split an archive. Any other file, or the database `only`, is the dump for `DATABASE`."""
    found, chunks = unpacked(chunks, detect)
    if found != "export":
        return Upload([DATABASE], iter([chunks]), only)
    try:
        archive = tarfile.open(fileobj=io.BufferedReader(pipes.ChunkReader(chunks)), mode="r|")  # noqa: SIM115
        names = json.loads(_next_file(archive, EXPORT_MANIFEST)[0].read(PART_BYTES))["databases"]
        if names[0] != DATABASE or len({*filter(str.strip, names)}) != len(names):
            raise ValueError("invalid names")
    except (tarfile.TarError, ValueError, LookupError, TypeError, RecursionError) as error:
        why = f"the archive's {EXPORT_MANIFEST} is damaged ({error}). Export or download it again"
        raise DatabaseToolError(why) from None
    if only and only not in names:
        raise DatabaseToolError(
            f"the dump has no database named {only}. It has: {', '.join(names)}"
        )
    if only:
        return Upload([DATABASE], iter([_only_dump(archive, chunks, names, only)]), "")
    return Upload(names, _dumps(archive, chunks, names), "")


def _only_dump(
    archive: tarfile.TarFile, chunks: Iterator[bytes], names: list[str], only: str
) -> Iterator[bytes]:
    for name, dump in zip(names, _dumps(archive, chunks, names), strict=True):
        if name == only:
            yield from dump


def _dumps(
    archive: tarfile.TarFile, chunks: Iterator[bytes], names: list[str]
) -> Iterator[Iterator[bytes]]:
    def read(name: str) -> Iterator[bytes]:
        for part in _part_names(name):
            file, size = _next_file(archive, part)
            yield from iter(partial(file.read, pipes.CHUNK_BYTES), b"")
            if size < PART_BYTES:
                break
        if name == names[-1]:
            pipes.drain(chunks)

    for name in names:
        yield (dump := checked(read(name)))
        pipes.drain(dump)


def _next_file(archive: tarfile.TarFile, name: str) -> tuple[IO[bytes], int]:
    member = archive.next()
    if member and member.name == name and member.isfile() and (file := archive.extractfile(member)):
        return file, member.size
    raise tarfile.ReadError(f"{name} is missing")
