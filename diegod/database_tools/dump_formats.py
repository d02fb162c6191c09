"""Detects the format of a PostgreSQL dump from its content, and converts the dump to SQL."""

import codecs
import re
from collections.abc import Callable, Iterator

from diegod.database_tools import pipes
from diegod.database_tools.dump_packing import (
    HEAD_BYTES,
    checked,
    detect_packing,
    from_utf16,
    head_text,
    unpacked,
)
from diegod.database_tools.system import DatabaseToolError

_CREATE_AGAIN = "Create the dump with: pg_dump -Fc -f FILE"
_CONVERT = "not a PostgreSQL dump. Convert it, for example with pgloader"
#: PostgreSQL 17 and 18 write this version.
_ARCHIVE_VERSION_MAX = bytes((1, 16))
_REJECTED = {
    rb"SQLite format 3|PRAGMA ": f"is from SQLite, {_CONVERT}",
    rb"((--[^\r\n]*)?\r?\n)*(-- (MySQL|MariaDB|phpMyAdmin) (SQL )?[dD]ump|/\*M?!\d{5})": (
        f"is from MySQL or MariaDB, {_CONVERT}, or use a database with --engine mariadb"
    ),
    rb"(REDIS|VALKEY)\d{3}": "is an RDB file of Redis or Valkey, not a PostgreSQL dump",
    rb"PGDMP|\x1f": f"was converted to text, as PowerShell's > and | do. {_CREATE_AGAIN}",
}
_SQL = re.compile(
    rb"\s*(--|/\*|\\|(SET|RESET|SELECT|CREATE|ALTER|DROP|BEGIN|START|INSERT|COPY|DO|COMMENT|GRANT"
    rb"|REVOKE|WITH|TRUNCATE|DELETE|UPDATE)[\s;])",
    re.I,
)


def detect_format(head: bytes) -> str:
    """Return a packing, "archive" or "sql". Raises DatabaseToolError if it cannot be imported."""
    if head.startswith(b"PGDMP") and head[5:7] > _ARCHIVE_VERSION_MAX:
        raise DatabaseToolError(
            "the archive format is newer than this server's. Convert it with the PostgreSQL "
            "version that created it: pg_restore -f - FILE | diegod db import NAME -"
        )
    if head.startswith((b"PGDMP", b"toc.dat\0")):
        return "archive"
    if (found := detect_packing(head)) in ("", "utf-16"):
        _check_sql(head_text(head, found))
    return found or "sql"


def _check_sql(head: bytes) -> None:
    for pattern, why in _REJECTED.items():
        if re.match(pattern, head):
            raise DatabaseToolError(f"the file {why}")
    if not _SQL.match(head):
        start = repr(head.lstrip().splitlines()[0][:60])[1:]
        raise DatabaseToolError(
            f"the file is not a PostgreSQL dump: it starts with {start}. {_CREATE_AGAIN}"
        )


def sql_of(chunks: Iterator[bytes], warn: Callable[[str], None]) -> tuple[str, Iterator[bytes]]:
    """Return the innermost format ("archive", "sql" or "utf-16"), and the SQL."""
    found, chunks = unpacked(chunks, detect_format)
    if found == "archive":  # --create adds the database's settings
        return found, checked(pipes.pipe_through(chunks, "pg_restore", "--create", "-f-"))
    return found, _original_text(checked(from_utf16(chunks, warn)) if found == "utf-16" else chunks)


def _original_text(chunks: Iterator[bytes]) -> Iterator[bytes]:
    """Remove a byte order mark. If pg_dump's own lines end in CRLF, undo that conversion."""
    head, chunks = pipes.peek(chunks, HEAD_BYTES)
    is_converted = re.search(rb"(?m)^-- PostgreSQL database (cluster )?dump\r$", head)
    held = next(chunks).removeprefix(codecs.BOM_UTF8)
    if not is_converted:
        yield held
        yield from chunks
        return
    for chunk in chunks:
        text = held + chunk
        held = b"\r" if text.endswith(b"\r") else b""
        yield text.removesuffix(held).replace(b"\r\n", b"\n")
    yield held.replace(b"\r\n", b"\n")
