"""Flow control: limits how much data may be in flight to one peer.

The library sends a peer all its missing entries at once, which can be gigabytes. With this module
it sends up to a limit, and continues as the peer acknowledges them.
"""

from collections import deque


class Flow:
    """The entries that were sent to one peer and not yet acknowledged, in order."""

    def __init__(self, bytes_max: int) -> None:
        self._bytes_max = bytes_max
        self._frames: deque[tuple[int, int]] = deque()  # last index, bytes
        self._bytes = 0

    @property
    def has_capacity(self) -> bool:
        return self._bytes < self._bytes_max

    def sent(self, last_index: int, size: int) -> None:
        self._frames.append((last_index, size))
        self._bytes += size

    def acknowledged(self, match_index: int) -> None:
        while self._frames and self._frames[0][0] <= match_index:
            self._bytes -= self._frames.popleft()[1]

    def clear(self) -> None:
        """Forget all in-flight entries, after the connection is lost or the peer rejects them."""
        self._frames.clear()
        self._bytes = 0
