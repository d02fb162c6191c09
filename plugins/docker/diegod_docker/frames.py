"""Splits the Docker Engine's multiplexed connection into a container's streams.

Each frame has an eight-byte header with the stream and the length. A terminal has only one stream,
which is sent without headers. This module does no I/O.
"""

from collections.abc import Iterator

STDOUT, STDERR = "stdout", "stderr"
_STREAMS = {1: STDOUT, 2: STDERR}
_HEADER_BYTES = 8


class Frames:
    def __init__(self, *, is_terminal: bool = False) -> None:
        self._is_terminal = is_terminal
        self._rest = b""

    def feed(self, data: bytes) -> Iterator[tuple[str, bytes]]:
        """Add data, and yield the stream name and payload of each complete frame."""
        if self._is_terminal:
            yield STDOUT, data
            return
        data = self._rest + data
        at = 0
        while len(data) - at >= _HEADER_BYTES:
            begin = at + _HEADER_BYTES
            end = begin + int.from_bytes(data[at + 4 : begin], "big")
            if len(data) < end:
                break
            yield _STREAMS.get(data[at], STDERR), data[begin:end]
            at = end
        self._rest = data[at:]
