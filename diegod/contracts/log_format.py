"""The form in which backends write what containers say: the CRI log format.

One line a record: `2026-11-22T08:55:14.257444845+00:00 stdout F text`. `F` ends a line, `P` is a
part of one that has no newline (yet). Every log collector of the Kubernetes world reads it.
Each backend writes `ContainerSpec.directory / LOG_FILE`. Both directions are here; who opens which
file when is the concern of others.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import lru_cache
from typing import NamedTuple

LOG_FILE = "container.log"

#: The tags of a record: the end of a line, and a part of one.
FULL, PARTIAL = b"F", b"P"


class RecordFields(NamedTuple):
    """One line of the file, in pieces."""

    at: bytes
    stream: bytes
    tag: bytes
    text: bytes


@dataclass(frozen=True)
class LogRecord:
    at: str  # RFC 3339 with nanoseconds
    stream: str  # stdout or stderr
    data: bytes  # with its newline where the container wrote one


def timestamp(wall: float) -> str:
    """RFC 3339 in UTC with nine digits, as the format wants them."""
    second = int(wall)
    nanoseconds = int((wall - second) * 1e9)
    return f"{_whole_second(second)}.{nanoseconds:09d}+00:00"


@lru_cache(maxsize=1)
def _whole_second(second: int) -> str:
    return datetime.fromtimestamp(second, UTC).strftime("%Y-%m-%dT%H:%M:%S")


def encode(at: str, stream: str, data: bytes) -> bytes:
    """The records of one chunk: F for each line, P for a rest that has no newline."""
    *lines, rest = data.split(b"\n")
    full = f"{at} {stream} F ".encode()
    records = [full + line + b"\n" for line in lines]
    if rest:
        records.append(f"{at} {stream} P ".encode() + rest + b"\n")
    return b"".join(records)


def fields_of(line: bytes) -> RecordFields | None:
    """One line of the file, without its newline; None: it is no record, or half of one."""
    fields = line.split(b" ", 3)
    return RecordFields._make(fields) if len(fields) == 4 else None


def data_of(fields: RecordFields) -> bytes:
    """What the container wrote, with its newline where it wrote one."""
    return fields.text + b"\n" if fields.tag == FULL else fields.text


def parse_line(line: bytes) -> LogRecord:
    """One record from one line of the file (without the file's own newline)."""
    fields = fields_of(line)
    if fields is None:
        raise ValueError(f"not a record of the CRI log format: {line[:80]!r}")
    return LogRecord(fields.at.decode(), fields.stream.decode(), data_of(fields))


def parse(data: bytes) -> Iterator[LogRecord]:
    """Every complete line of `data`."""
    for line in data.split(b"\n")[:-1]:
        yield parse_line(line)
