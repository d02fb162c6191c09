"""Copies container logs to stdout and stderr: unchanged, with labels, or as records."""

import sys
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from diegod.cli.terminal.log_lines import LogStyle, PrefixedLines
from diegod.cli.terminal.render import print_json, print_yaml
from diegod.cli.terminal.session import Output, Session
from diegod.models.logs.splitting import LineSplitter
from diegod.v1.stream_pb2 import LogChunk

if TYPE_CHECKING:
    from diegod.deploy.logs.follower import LogWriter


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


@dataclass(frozen=True)
class RecordLog:
    """Prints each line as a record, for `-o json` and `-o yaml`."""

    name: str
    print_record: Callable[[Mapping[str, Any]], None]
    _splitter: LineSplitter = field(default_factory=LineSplitter)

    def write(self, chunk: LogChunk) -> None:
        for line in self._splitter.feed(chunk):
            self._print(chunk, line)
        sys.stdout.flush()

    def close(self) -> None:
        for chunk, line in self._splitter.finish():
            self._print(chunk, line)
        sys.stdout.flush()

    def _print(self, chunk: LogChunk, line: bytes) -> None:
        stream = "stderr" if chunk.stream == LogChunk.STDERR else "stdout"
        at, text = chunk.at.ToJsonString(), line.decode(errors="replace")
        self.print_record({"container": self.name, "stream": stream, "at": at, "text": text})


def log_writers(
    session: Session, as_text: Callable[[str], "LogWriter"]
) -> Callable[[str], "LogWriter"]:
    """Return the writers for the format that `-o` selects."""
    printer = {Output.JSON: print_json, Output.YAML: print_yaml}.get(session.output)
    return as_text if printer is None else lambda name: RecordLog(name, printer)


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
