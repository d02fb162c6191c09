"""Buffers a container's live output, and finds the matching position in Docker's own log.

Live output is what the agent receives while it is attached to the container. Docker's log has the
same bytes, but Docker provides no offset that relates the two. Output that does not repeat is
matched by content. Repetitive output is matched by time, at the first bytes after a pause. Times
are wall-clock seconds, because the engine uses the same clock. This module does no I/O.
"""

from collections.abc import Mapping
from datetime import datetime

from diegod_docker.docker_log import MATCH_BYTES, STREAMS, Message, output_after

_KEPT_BYTES = 64 * 1024
#: The buffer size for a stream that is not matched yet: reading Docker's log takes a while.
_UNMATCHED_BYTES = 16 * _KEPT_BYTES
#: After this much silence, all output is in Docker's own log.
SILENCE_S = 0.25
#: A chunk with pauses of this length on both sides can be identified by its timestamp.
PAUSE_S = 0.05
_SAME_TIME_S = 0.02
_TAIL_BYTES = 64  # the suffix that identifies the last chunk


class LiveOutputBuffer:
    def __init__(self) -> None:
        self._buffers: dict[str, bytearray] = {}
        self._bytes = dict.fromkeys(STREAMS, 0)
        self._last = b""  # of either stream
        self._last_at = 0.0
        self._pause_before_s = 0.0

    @property
    def streams(self) -> set[str]:
        """The streams that have produced output."""
        return {*self._buffers}

    @property
    def bytes_received(self) -> Mapping[str, int]:
        """A snapshot of the bytes received per stream, for `after_logged`."""
        return dict(self._bytes)

    def add(self, stream: str, chunk: bytes, *, is_unmatched: bool) -> None:
        buffer = self._buffers.setdefault(stream, bytearray())
        buffer += chunk
        self._bytes[stream] += len(chunk)
        self._last = chunk[-_TAIL_BYTES:]
        kept = _UNMATCHED_BYTES if is_unmatched else _KEPT_BYTES
        if len(buffer) > 2 * kept:  # trim rarely, because it copies the buffer
            del buffer[:-kept]

    def record_time(self, at: float) -> None:
        """Record when the most recently added chunks arrived."""
        self._pause_before_s, self._last_at = at - self._last_at, at

    def is_at_line_end(self, stream: str) -> bool:
        """Return whether the stream's output ends with a newline."""
        return self._buffers.get(stream, b"").endswith(b"\n")

    def after_logged(self, stream: str, logged: bytes, bytes_at_request: int) -> bytes | None:
        """Return the live output of `stream` that follows `logged`, the text of Docker's own log.

        `bytes_at_request` is the number of live bytes that had been received when Docker's log was
        requested. Return None if that number is too small, if the buffer no longer holds the output
        from that time, or if the end of `logged` does not occur exactly once in the buffer.
        """
        buffer = bytes(self._buffers.get(stream, b""))
        since_then = self._bytes[stream] - bytes_at_request
        if bytes_at_request < 2 * MATCH_BYTES or since_then > len(buffer) - 2 * MATCH_BYTES:
            return None
        return output_after(buffer, logged)

    def is_logged(self, last: Message | None, requested_at: float) -> bool:
        """Return whether Docker's own log contained all live output at the time `requested_at`.

        `last` is the last message of that log. After a burst of output the log can lag, and its
        timestamps then show when a message was logged, not when it was printed.
        """
        if last is None or not self._last or self._last_at > requested_at:
            return False
        text = last.text[-_TAIL_BYTES:]
        if not (text.endswith(self._last) or self._last.endswith(text)):
            return False
        silence_s, logged_at = requested_at - self._last_at, _seconds(last.at)
        if silence_s >= SILENCE_S and requested_at - logged_at >= SILENCE_S / 2:
            return True
        is_alone = min(silence_s, self._pause_before_s) >= PAUSE_S
        return is_alone and abs(logged_at - self._last_at) < _SAME_TIME_S


def _seconds(at: str) -> float:
    return datetime.fromisoformat(f"{at[:26]}+00:00").timestamp()
