"""Formats a container's log as `docker compose logs` does. Pure."""

from collections.abc import Iterator
from dataclasses import dataclass, field

from diegod.models.logs.splitting import LineSplitter
from diegod.v1.stream_pb2 import LogChunk


@dataclass(frozen=True)
class LogStyle:
    prefix_width: int | None = None  # None: lines have no prefix
    timestamps: bool = False
    separator: str = "  | "


@dataclass
class PrefixedLines:
    """Splits the chunks of one container into complete lines."""

    name: str
    style: LogStyle
    _splitter: LineSplitter = field(default_factory=LineSplitter)

    def feed(self, chunk: LogChunk) -> bytes:
        prefix = self._prefix(chunk)
        return b"".join(prefix + line + b"\n" for line in self._splitter.feed(chunk))

    def finish(self) -> Iterator[tuple[int, bytes]]:
        """Yield each stream whose last line has no newline, with that line."""
        for chunk, line in self._splitter.finish():
            yield chunk.stream, self._prefix(chunk) + line + b"\n"

    def _prefix(self, chunk: LogChunk) -> bytes:
        width = self.style.prefix_width
        name = "" if width is None else f"{self.name:<{width}}{self.style.separator}"
        if self.style.timestamps:
            name += f"{chunk.at.ToDatetime():%Y-%m-%dT%H:%M:%S}.{chunk.at.nanos:09d}Z "
        return name.encode()
