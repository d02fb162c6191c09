"""Copies container logs to stdout and stderr, unchanged or with a label on each line."""

import sys
from collections.abc import Callable
from dataclasses import dataclass

from diegod.cli.terminal.log_lines import LogStyle, PrefixedLines
from diegod.v1.stream_pb2 import LogChunk


def write_stream(stream: int, data: bytes) -> None:
    target = sys.stderr if stream == LogChunk.STDERR else sys.stdout
    target.buffer.write(data)
    target.buffer.flush()


class RawLog:
    """Copies each chunk of a container's log unchanged."""

    def write(self, chunk: LogChunk) -> None:
        write_stream(chunk.stream, chunk.data)

    def close(self) -> None:
        pass


@dataclass(frozen=True)
class LabelledLog:
    """Prints complete lines, so that the lines of several containers do not mix."""

    lines: PrefixedLines
    #: If False, stderr also goes to stdout, as in Docker Compose, so that `| grep` sees both.
    keeps_streams: bool = False

    def write(self, chunk: LogChunk) -> None:
        self._print(chunk.stream, self.lines.feed(chunk))

    def close(self) -> None:
        for stream, line in self.lines.finish():
            self._print(stream, line)

    def _print(self, stream: int, data: bytes) -> None:
        write_stream(stream if self.keeps_streams else LogChunk.STDOUT, data)


def prefixed(style: LogStyle) -> Callable[[str], LabelledLog]:
    """Return the writers for the format of `docker compose logs`."""
    return lambda name: LabelledLog(PrefixedLines(name, style))


def labelled(width: int | None = 0, *, timestamps: bool = False) -> Callable[[str], LabelledLog]:
    """Return writers that put the container's name before each line of both streams."""
    style = LogStyle(width, timestamps, separator="  ")
    return lambda name: LabelledLog(PrefixedLines(name, style), keeps_streams=True)


def unlabelled(*, timestamps: bool) -> RawLog | LabelledLog:
    """Return the writer for the only container of a command."""
    return labelled(None, timestamps=True)("") if timestamps else RawLog()
