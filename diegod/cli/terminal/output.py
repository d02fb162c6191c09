"""Copies container logs to stdout and stderr, unchanged or with a label on each line."""

import sys
from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING

from diegod.cli.terminal.log_lines import LogStyle, PrefixedLines
from diegod.v1.stream_pb2 import LogChunk

if TYPE_CHECKING:
    from diegod.client import Logs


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


def labelled(width: int = 0) -> Callable[[str], LabelledLog]:
    """Return writers that put the container's name before each line of both streams."""
    style = LogStyle(width, separator="  ")
    return lambda name: LabelledLog(PrefixedLines(name, style), keeps_streams=True)


async def copy_output(logs: "Logs") -> None:
    """Copy the log of one container unchanged. Raises DomainError if it cannot be read."""
    has_warned = False
    async for chunk in logs:
        if logs.has_gap and not has_warned:
            has_warned = True
            print("diegod: earlier log output has been deleted", file=sys.stderr, flush=True)
        write_stream(chunk.stream, chunk.data)
