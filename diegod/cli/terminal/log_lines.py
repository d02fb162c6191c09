"""Formats a container's log as `docker compose logs` does. Pure."""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from datetime import datetime

from diegod.cli.terminal.durations import duration_in_ms
from diegod.models.timestamps import NS_PER_S
from diegod.v1.stream_pb2 import LogChunk

#: A longer line is printed in parts, so that output without newlines does not fill the memory.
_LINE_BYTES_MAX = 1 << 20
_UNIX_TIME = re.compile(r"[0-9]{1,11}(\.[0-9]{1,9})?")


def parse_moment(text: str, now: float) -> float:
    """Return the Unix time of `1h30m` (ago), an ISO 8601 time or a Unix time. Raises ValueError."""
    if _UNIX_TIME.fullmatch(text):
        return float(text)
    if (ago_ms := duration_in_ms(text)) is not None:
        return now - ago_ms / 1000
    try:
        return datetime.fromisoformat(text).timestamp()
    except (ValueError, OverflowError):
        examples = "10m, 1h30m or 2026-01-02T13:23:37Z"
        raise ValueError(f'"{text[:60]}" is not a time. Use a value such as {examples}') from None


@dataclass(frozen=True)
class LogStyle:
    prefix_width: int | None = None  # None: lines have no prefix
    timestamps: bool = False
    since: float = 0.0  # Unix time
    until: float = float("inf")
    separator: str = "  | "


@dataclass
class PrefixedLines:
    """Splits the chunks of one container into complete lines."""

    name: str
    style: LogStyle
    _partial: dict[int, LogChunk] = field(default_factory=dict)  # by stream

    def feed(self, chunk: LogChunk) -> bytes:
        if not self.style.since <= chunk.at.ToNanoseconds() / NS_PER_S <= self.style.until:
            return b""
        before = self._partial.pop(chunk.stream, None)
        *lines, rest = ((before.data if before else b"") + chunk.data).split(b"\n")
        if len(rest) > _LINE_BYTES_MAX:
            lines, rest = [*lines, rest], b""
        if rest:
            self._partial[chunk.stream] = LogChunk(data=rest, at=chunk.at)
        prefix = self._prefix(chunk)
        return b"".join(prefix + line + b"\n" for line in lines)

    def finish(self) -> Iterator[tuple[int, bytes]]:
        """Yield each stream whose last line has no newline, with that line."""
        while self._partial:
            stream, chunk = self._partial.popitem()
            yield stream, self._prefix(chunk) + chunk.data + b"\n"

    def _prefix(self, chunk: LogChunk) -> bytes:
        width = self.style.prefix_width
        name = "" if width is None else f"{self.name:<{width}}{self.style.separator}"
        at = f"{chunk.at.ToDatetime():%Y-%m-%dT%H:%M:%S}.{chunk.at.nanos:09d}Z "
        return (name + at if self.style.timestamps else name).encode()
