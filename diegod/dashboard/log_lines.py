"""Splits the logs of containers into lines, and retains the latest ones for a browser. Pure."""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from diegod.models.timestamps import seconds
from diegod.v1.stream_pb2 import LogChunk

#: The most lines in one message, and so the most results of a search.
LINES_MAX = 1000
#: A longer line is split, so that output without newlines does not fill the memory.
_LINE_BYTES_MAX = 8192
#: Colours and cursor movements, other control characters, and those that reorder text.
_UNPRINTABLE = re.compile(
    r"\x1b\[[0-?]*[ -/]*[@-~]|[\x00-\x08\x0b-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069]"
)


def printable(text: str) -> str:
    return _UNPRINTABLE.sub("", text)


class ShownLine(NamedTuple):
    at: float
    container: str
    text: str


@dataclass
class LineBuffer:
    """A browser that is slow, or a search with many results, gets the latest lines and a count."""

    search: str = ""  # a line must contain it, in any case
    _lines: list[ShownLine] = field(default_factory=list)
    _omitted: int = 0
    _notes: list[str] = field(default_factory=list)

    def add(self, line: ShownLine) -> None:
        if self.search.casefold() in line.text.casefold():
            self._lines.append(line)
        if len(self._lines) >= 2 * LINES_MAX:
            self._trim()

    def note(self, text: str) -> None:
        self._notes = [*self._notes[-LINES_MAX:], text]

    def take(self) -> Mapping[str, Any] | None:
        """Return what is new, ordered by time, or None if nothing is."""
        self._trim()
        taken = {"lines": self._lines, "omitted": self._omitted, "notes": self._notes}
        self._lines, self._omitted, self._notes = [], 0, []
        return taken if any(taken.values()) else None

    def _trim(self) -> None:
        self._omitted += max(0, len(self._lines) - LINES_MAX)
        self._lines = sorted(self._lines, key=lambda line: line.at)[-LINES_MAX:]


@dataclass
class LineWriter:
    """Implements `LogWriter` for one container."""

    buffer: LineBuffer
    container: str
    _partial: dict[int, LogChunk] = field(default_factory=dict)  # by stream

    def write(self, chunk: LogChunk) -> None:
        data = self._partial.pop(chunk.stream, LogChunk()).data + chunk.data
        *lines, rest = data.split(b"\n")
        if len(rest) > _LINE_BYTES_MAX:
            lines.append(rest)
        elif rest:
            self._partial[chunk.stream] = LogChunk(stream=chunk.stream, data=rest, at=chunk.at)
        for line in lines:
            self._add(chunk, line)

    def close(self) -> None:
        while self._partial:
            _, chunk = self._partial.popitem()
            self._add(chunk, chunk.data)

    def _add(self, chunk: LogChunk, line: bytes) -> None:
        text = printable(line.decode(errors="replace"))
        for start in range(0, len(text) or 1, _LINE_BYTES_MAX):
            part = text[start : start + _LINE_BYTES_MAX]
            self.buffer.add(ShownLine(seconds(chunk.at), self.container, part))
