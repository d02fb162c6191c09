"""Splits the chunks of one container's log into lines, separately for each stream."""

from collections.abc import Iterator

from diegod.v1.stream_pb2 import LogChunk


class LineSplitter:
    def __init__(self, line_bytes_max: int = 1 << 20) -> None:
        """A longer line is returned in parts, so output without newlines cannot fill the memory."""
        self._line_bytes_max = line_bytes_max
        #: By stream: the latest chunk, and the line that has no newline yet.
        self._unfinished: dict[int, tuple[LogChunk, bytearray]] = {}

    def feed(self, chunk: LogChunk) -> list[bytes]:
        """Return the lines that this chunk completes, without their newlines."""
        unfinished = self.unfinished(chunk.stream)
        *lines, rest = chunk.data.split(b"\n")
        if lines and unfinished:
            lines[0] = bytes(unfinished) + lines[0]
            unfinished.clear()
        unfinished += rest
        if len(unfinished) > self._line_bytes_max:
            lines.append(bytes(unfinished))
            unfinished.clear()
        self._unfinished[chunk.stream] = (chunk, unfinished)
        return lines

    def unfinished(self, stream: int) -> bytearray:
        """Return the line that has no newline yet. The caller may shorten it."""
        return self._unfinished[stream][1] if stream in self._unfinished else bytearray()

    def finish(self) -> Iterator[tuple[LogChunk, bytes]]:
        """Yield each last line that has no newline, after the chunk that has its time."""
        while self._unfinished:
            _, (chunk, line) = self._unfinished.popitem()
            if line:
                yield chunk, bytes(line)
