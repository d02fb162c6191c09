"""Removes the compression and the archives around a dump of any engine."""

import codecs
import io
import re
import tarfile
import zlib
from collections.abc import Callable, Iterator
from functools import partial
from importlib import import_module

from diegod.database_tools import pipes, system
from diegod.database_tools.system import DatabaseToolError

HEAD_BYTES = 4096
DIRECTORY_FIX = (
    "For pg_dump's directory format, run: pg_restore -f - DIRECTORY | diegod db import NAME -"
)
#: The first file in an archive of `db export`.
EXPORT_MANIFEST = "diegod-export.json"
_LAYERS_MAX = 5
#: PowerShell decodes the output of a program with one of these.
_CODE_PAGES = ("cp437", "cp850", "cp852", "cp866", "cp1252")
_PACKINGS = {
    "gzip": rb"\x1f\x8b",
    "bz2": rb"BZh[1-9]",
    "lzma": rb"\xfd7zXZ\0",
    "zstd": rb"\x28\xb5\x2f\xfd|\x50\x2a\x4d\x18",
    "lz4": rb"\x04\x22\x4d\x18",
    "zip": rb"PK\x03\x04",
    "export": EXPORT_MANIFEST.encode() + rb"\0",
    "tar": rb".{257}ustar(\0|  \0)",
    "utf-16": rb"\xff\xfe|\xfe\xff",
}
_NO_DUMP = {
    rb"\s*\Z": "is empty. Check the command that created it",
    rb"\s*<": "is an HTML or XML page, probably the error of a download. Download the dump again",
    rb"-----BEGIN (PGP|AGE)|age-encryption|Salted__|\x8c\x0d\x04": "is encrypted. Decrypt it first",
}


def detect_packing(head: bytes) -> str:
    """Return a key of `_PACKINGS`, or "". Raises DatabaseToolError if it cannot be a dump."""
    found = next((name for name, magic in _PACKINGS.items() if re.match(magic, head, re.S)), "")
    for pattern, why in _NO_DUMP.items() if found in ("", "utf-16") else ():
        if re.match(pattern, head_text(head, found)):
            raise DatabaseToolError(f"the file {why}")
    return found


def head_text(head: bytes, packing: str) -> bytes:
    """Return the start of a text in UTF-8, without a byte order mark."""
    if packing == "utf-16":
        return head.decode(packing, "ignore").encode()
    return head.removeprefix(codecs.BOM_UTF8)


def unpacked(
    chunks: Iterator[bytes], detect: Callable[[bytes], str]
) -> tuple[str, Iterator[bytes]]:
    """Return the first format from `detect` that is neither a compression nor a tar file."""
    for _ in range(_LAYERS_MAX):
        head, chunks = pipes.peek(chunks, HEAD_BYTES)
        match found := detect(head):
            case "tar":
                chunks = _only_member(chunks)
            case "zip":
                chunks = _unzipped(chunks)
            case "zstd" | "lz4":
                chunks = pipes.pipe_through(chunks, found, "-dc")
            case "gzip" | "bz2" | "lzma":
                chunks = _decompressed(chunks, found)
            case _:
                return found, chunks
        chunks = checked(chunks)
    raise DatabaseToolError("the file has too many layers of compression. Extract the dump first")


def unpacked_text(chunks: Iterator[bytes]) -> Iterator[bytes]:
    """Yield the dump without a byte order mark. UTF-16 becomes UTF-8."""
    found, chunks = unpacked(chunks, detect_packing)
    if found == "utf-16":
        chunks = checked(from_utf16(chunks, system.warn))
    yield next(chunks).removeprefix(codecs.BOM_UTF8)
    yield from chunks


def checked(chunks: Iterator[bytes]) -> Iterator[bytes]:
    from lzma import LZMAError  # the client's Python can lack this module

    damage = (EOFError, OSError, UnicodeError, LZMAError, zlib.error, tarfile.TarError)
    try:
        yield from chunks
    except (pipes.ProcessFailedError, *damage) as error:
        why = f"the dump is truncated or damaged ({error}). Create or download it again"
        raise DatabaseToolError(why) from None


def _decompressed(chunks: Iterator[bytes], module: str) -> Iterator[bytes]:
    with import_module(module).open(io.BufferedReader(pipes.ChunkReader(chunks))) as file:
        yield from iter(partial(file.read, pipes.CHUNK_BYTES), b"")
    pipes.drain(chunks)


def _unzipped(chunks: Iterator[bytes]) -> Iterator[bytes]:
    """Decompress a zip file with gzip, which unlike zipfile does not need to seek."""
    try:
        yield from pipes.pipe_through(chunks, "gzip", "-dc")
    except pipes.ProcessFailedError as error:
        why = f"cannot read the zip file ({error}). Extract the dump first"
        raise DatabaseToolError(why) from None


def _only_member(chunks: Iterator[bytes]) -> Iterator[bytes]:
    """Extract the only file of a tar archive, as in Dokku's backups."""
    with tarfile.open(fileobj=io.BufferedReader(pipes.ChunkReader(chunks)), mode="r|") as archive:
        # macOS adds files with metadata, whose names start with "._".
        members = (each for each in archive if each.isfile() and "/._" not in f"/{each.name}")
        for index, member in enumerate(members):
            is_part = re.search(r"(^|/)(toc|(blob_)?\d+|blobs\w*)\.(dat|toc)\b", member.name)
            if index or is_part:
                why = "the tar file contains several files. Extract it first"
                raise DatabaseToolError(f"{why}. {DIRECTORY_FIX}" if is_part else why)
            if file := archive.extractfile(member):
                yield from iter(partial(file.read, pipes.CHUNK_BYTES), b"")
    pipes.drain(chunks)


def from_utf16(chunks: Iterator[bytes], warn: Callable[[str], None]) -> Iterator[bytes]:
    """Convert to UTF-8. Raises DatabaseToolError if the text is UTF-8, read with a code page."""
    suspects = {page: codecs.getincrementaldecoder("utf-8")() for page in _CODE_PAGES}
    is_ascii = True
    for text in codecs.iterdecode(chunks, "utf-16"):
        is_ascii = is_ascii and text.isascii()
        for page, decoder in [] if is_ascii else [*suspects.items()]:
            try:
                decoder.decode(text.encode(page))
            except UnicodeError:
                del suspects[page]
        yield text.encode()
    fix = "Let the dump program write the file"
    if suspects and not is_ascii:
        raise DatabaseToolError(
            f"the dump's non-ASCII characters are corrupted, as PowerShell's > does. {fix}"
        )
    if not is_ascii:
        warn(
            "the dump is in UTF-16. PowerShell's > writes that, and can corrupt non-ASCII "
            f"characters, so check them. {fix} to avoid that"
        )
