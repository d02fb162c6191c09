"""Selects the lines of a container's log by period, pattern and count. Pure."""

import re
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass

from diegod.models.hints.printable import one_line
from diegod.models.logs.period import LogPeriod
from diegod.models.logs.splitting import LineSplitter
from diegod.v1.stream_pb2 import LogChunk


@dataclass(frozen=True)
class LogSelection:
    tail: int | None = None  # how many earlier lines of each container to include; None: all
    since: float | None = None  # Unix time
    until: float | None = None
    #: Matching can take exponential time, so a server must never set a user's pattern here.
    pattern: re.Pattern[str] | None = None

    def __post_init__(self) -> None:
        if self.period.since_ns > self.period.until_ns:
            raise ValueError("the period ends before it starts: since must be earlier than until")

    @property
    def period(self) -> LogPeriod:
        return LogPeriod.between(self.since, self.until)

    @property
    def is_search(self) -> bool:
        """Whether it applies to all retained logs, instead of those of the latest instances."""
        return (self.since, self.until, self.pattern) != (None, None, None)


def grep_pattern(text: str) -> re.Pattern[str] | None:
    """Return None for an empty text. Raises ValueError."""
    try:
        return re.compile(text) if text else None
    except (re.error, OverflowError, RecursionError) as error:
        why = one_line(f'"{text[:60]}" is not a regular expression: {error}')
        raise ValueError(f"{why}. Escape special characters with a backslash") from None


class LineFilter:
    """Writes the lines that match. With `tail`, it writes only the last ones, when it is closed."""

    def __init__(
        self, write: Callable[[LogChunk], None], pattern: re.Pattern[str] | None, tail: int | None
    ) -> None:
        self._write, self._pattern = write, pattern
        self._splitter = LineSplitter()
        self._last: deque[LogChunk] = deque(maxlen=tail)

    def write(self, chunk: LogChunk) -> None:
        if self._pattern is None and self._last.maxlen is None:
            self._write(chunk)
            return
        for line in self._splitter.feed(chunk):
            self._select(chunk, line)

    def close(self) -> None:
        for chunk, line in self._splitter.finish():
            self._select(chunk, line)
        for chunk in self._last:
            self._write(chunk)

    def _select(self, chunk: LogChunk, line: bytes) -> None:
        if not self._pattern or self._pattern.search(line.decode(errors="replace").rstrip("\r")):
            write = self._write if self._last.maxlen is None else self._last.append
            write(LogChunk(stream=chunk.stream, data=line + b"\n", at=chunk.at))
