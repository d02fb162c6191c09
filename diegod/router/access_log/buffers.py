"""Retains the latest lines of each route in memory, unparsed. Pure.

When the memory is used up, the route with the most data loses its oldest lines, so a busy route
never evicts the lines of a quiet one.
"""

import heapq
from collections import deque
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from diegod.models.limits import ACCESS_LOG_BYTES_MAX, ACCESS_LOG_ROUTE_BYTES_MAX
from diegod.router.access_log.log_format import RouteTag, parse_tag

_CHUNK_LINES_MAX = 200
#: The memory of the objects around a chunk's text.
_CHUNK_OVERHEAD_BYTES = 200
#: An eviction frees this share of the memory, so that it is rare.
_EVICTED_SHARE = 1 / 32


class Chunk(NamedTuple):
    """Consecutive lines of one route."""

    number: int  # it grows across all routes
    route: RouteTag
    batch: int  # the chunks that were added together overlap in time
    text: bytes


@dataclass
class RouteBuffer:
    route: RouteTag
    chunks: deque[Chunk] = field(default_factory=deque)
    size_bytes: int = 0
    line_count: int = 0  # including the evicted lines


class RouteBuffers:
    def __init__(
        self,
        bytes_max: int = ACCESS_LOG_BYTES_MAX,
        route_bytes_max: int = ACCESS_LOG_ROUTE_BYTES_MAX,
    ) -> None:
        self._bytes_max = bytes_max
        self._route_bytes_max = route_bytes_max
        self.by_tag: dict[bytes, RouteBuffer] = {}
        self.size_bytes = 0
        self.last_number = 0
        self._batch = 0

    def add(self, lines_by_tag: Mapping[bytes, Sequence[bytes]]) -> None:
        self._batch += 1
        for tag, lines in lines_by_tag.items():
            buffer = self.by_tag.get(tag)
            if buffer is None:
                buffer = self.by_tag[tag] = RouteBuffer(parse_tag(tag))
            for start in range(0, len(lines), _CHUNK_LINES_MAX):
                self._append(buffer, lines[start : start + _CHUNK_LINES_MAX])
            while buffer.size_bytes > self._route_bytes_max:
                self._evict_oldest(buffer)
        if self.size_bytes > self._bytes_max:
            self._evict_from_largest()

    def _append(self, buffer: RouteBuffer, lines: Sequence[bytes]) -> None:
        self.last_number += 1
        chunk = Chunk(self.last_number, buffer.route, self._batch, b"\n".join(lines))
        buffer.chunks.append(chunk)
        buffer.line_count += len(lines)
        buffer.size_bytes += _size_bytes(chunk)
        self.size_bytes += _size_bytes(chunk)

    def _evict_oldest(self, buffer: RouteBuffer) -> None:
        freed = _size_bytes(buffer.chunks.popleft())
        buffer.size_bytes -= freed
        self.size_bytes -= freed

    def _evict_from_largest(self) -> None:
        largest = [(-buffer.size_bytes, tag) for tag, buffer in self.by_tag.items()]
        heapq.heapify(largest)
        while self.size_bytes > self._bytes_max * (1 - _EVICTED_SHARE):
            tag = heapq.heappop(largest)[1]
            buffer = self.by_tag[tag]
            self._evict_oldest(buffer)
            if buffer.chunks:
                heapq.heappush(largest, (-buffer.size_bytes, tag))
            else:
                del self.by_tag[tag]


def _size_bytes(chunk: Chunk) -> int:
    return len(chunk.text) + _CHUNK_OVERHEAD_BYTES
