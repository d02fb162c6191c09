"""Parses Docker's own log of a container, from the position at which diegod's log ends.

Docker's log has one message per line; a line longer than 16 KiB is split into several messages with
the same timestamp. A position is identified by time, because the engine drops old entries. A
position also counts the bytes of its stream up to that point, so that exactly the output that
diegod's log already has is skipped. This module does no I/O.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import NamedTuple

from diegod_docker.frames import STDERR, STDOUT

ALL = -1
#: The number of bytes that identifies a position in a stream, unless the output repeats.
MATCH_BYTES = 2048
STREAMS = (STDOUT, STDERR)


class DockerLogPosition(NamedTuple):
    """A position in one stream of Docker's log.

    It follows all messages that are older than the timestamp `at`, and the first `messages`
    messages that have exactly that timestamp.
    """

    at: str = ""  # "": the start of the stream
    messages: int = ALL
    written: int = 0  # bytes of the stream before this position
    is_at_line_end: bool = True  # the position is not in the middle of a line


class Message(NamedTuple):
    at: str  # RFC 3339 with nine fractional digits and Z, so text order is time order
    text: bytes


@dataclass
class DockerLogPass:
    """One read of Docker's log, which resumes at the positions where the previous read ended."""

    positions: dict[str, DockerLogPosition]
    written: Mapping[str, int]  # bytes of each stream that are already in our log

    def __post_init__(self) -> None:
        self._seen = dict.fromkeys(STREAMS, 0)
        self._skip = {name: self.written[name] - self.positions[name].written for name in STREAMS}

    def take(self, stream: str, message: Message) -> bytes | None:
        """Advance the stream's position past `message`, and return the bytes that our log lacks.

        Return None if the message precedes the position.
        """
        position = self.positions[stream]
        if message.at < position.at:
            return None
        if message.at > position.at:
            position = position._replace(at=message.at, messages=0)
            self._seen[stream] = 0
        self._seen[stream] += 1
        if position.messages == ALL or self._seen[stream] <= position.messages:
            return None
        size = len(message.text)
        is_at_line_end = message.text.endswith(b"\n")
        self.positions[stream] = DockerLogPosition(
            position.at, position.messages + 1, position.written + size, is_at_line_end
        )
        known = min(self._skip[stream], size)
        self._skip[stream] -= known
        return message.text[known:]


def output_after(live: bytes, logged: bytes) -> bytes | None:
    """Return the bytes of `live` (the attached output) that follow the end of `logged`.

    Return None if `logged` is too short, or if its last bytes do not occur exactly once in `live`.
    """
    end = logged[-MATCH_BYTES:]
    at = live.find(end)
    if len(end) < MATCH_BYTES or at < 0 or at != live.rfind(end):
        return None
    return live[at + MATCH_BYTES :]


def since(positions: Iterable[DockerLogPosition]) -> str:
    """Return the `since` query parameter of Docker's logs API for the earliest of `positions`."""
    earliest = min(position.at for position in positions)
    if not earliest:
        return "0"
    second, _, fraction = earliest.removesuffix("Z").partition(".")
    return f"{int(datetime.fromisoformat(f'{second}+00:00').timestamp())}.{fraction}"


def parse_message(chunk: bytes) -> Message:
    at, _, text = chunk.partition(b" ")
    return Message(at.decode(), text)


def parse_terminal_messages(data: bytes) -> Iterator[Message]:
    """Yield the messages of a terminal's log, which has no frame headers."""
    *lines, rest = data.split(b"\n")
    for line in [*(line + b"\n" for line in lines), *filter(None, [rest])]:
        message = parse_message(line)
        # Each part of a long line starts with the timestamp.
        yield message._replace(text=message.text.replace(f"{message.at} ".encode(), b""))
