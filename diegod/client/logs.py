"""Streams a container's logs, and resumes automatically after a lost connection.

Each reply carries a position, from which the next stream resumes. Data that was delivered after the
last position is read again and skipped. It is counted per log stream, because each stream's bytes
are always the same and in the same order.
"""

import asyncio
from collections.abc import AsyncIterator, Callable

from diegod.client.interfaces import Cluster, NoResponseError, begun_within
from diegod.models.errors import DomainError, Reason
from diegod.rpc.methods.workloads import LogApi
from diegod.v1.record_pb2 import Task
from diegod.v1.stream_pb2 import (
    ListLogsReply,
    ListLogsRequest,
    LogChunk,
    ReadLogsReply,
    ReadLogsRequest,
)

_RETRYABLE = (Reason.UNAVAILABLE, Reason.UNKNOWN_OUTCOME)
#: How many times in a row a stream may break without delivering new data.
_TRIES = 5
_PAUSE_S = 0.3
#: A stream that stayed open for this long does not count as a failed attempt.
_LIVED_S = 60.0
#: How long a member waits for a cell's list of logs.
_CELL_TIMEOUT_S = 10.0


async def list_logs(
    cluster: Cluster, request: ListLogsRequest, timeout_s: float
) -> list[ListLogsReply]:
    """Return the replies of all cells. Raise DomainError on failure."""
    replies = LogApi.LIST.stream(cluster, request)
    return [reply async for reply in begun_within(replies, timeout_s + _CELL_TIMEOUT_S)]


class Logs:
    """The logs of one container. Iterate with `async for`, or call `bytes` or `text`."""

    def __init__(self, cluster: Cluster, request: ReadLogsRequest, timeout_s: float) -> None:
        self._cluster = cluster
        self._request = request
        self._timeout_s = timeout_s
        #: Whether older output is missing because the cell retains only the end of a long log.
        self.has_gap = False
        self._remaining = _Reading(request)

    async def __aiter__(self) -> AsyncIterator[LogChunk]:
        """Yield the log in chunks. Raise DomainError if it cannot be read or resumed."""
        async for chunk in self._read(_Reading(self._request)):
            yield chunk

    def remaining(self) -> AsyncIterator[LogChunk]:
        """Yield the chunks that earlier calls of this method have not yielded.

        This also works after an error. Task arrays are not supported.
        """
        return self._read(self._remaining)

    async def _read(self, reading: "_Reading") -> AsyncIterator[LogChunk]:
        now = asyncio.get_running_loop().time
        tries_left = _TRIES
        while True:
            before, began_at = reading.bytes_read, now()
            try:
                async for chunk in self._unseen(reading):
                    yield chunk
                return
            except NoResponseError:
                raise
            except DomainError as error:
                # The server closes every stream after a few minutes, even an idle one.
                went_on = reading.bytes_read > before or now() - began_at > _LIVED_S
                tries_left = _TRIES if went_on else tries_left - 1
                if error.reason not in _RETRYABLE or not reading.can_resume:
                    raise
                if tries_left == 0:
                    raise
            await asyncio.sleep(_PAUSE_S)

    async def _unseen(self, reading: "_Reading") -> AsyncIterator[LogChunk]:
        """Read one gRPC stream, skipping data that has already been delivered."""
        skip = dict(reading.passed_on)
        async for reply in self._replies(reading.request):
            self.has_gap = self.has_gap or reply.has_gap
            for chunk in reply.chunks:
                skipped = min(skip[chunk.stream], len(chunk.data))
                skip[chunk.stream] -= skipped
                if skipped < len(chunk.data):
                    rest = chunk.data[skipped:]
                    reading.count(chunk.stream, len(rest))
                    yield LogChunk(stream=chunk.stream, data=rest, at=chunk.at)
            if reply.place and not any(skip.values()):
                reading.go_on_from(reply.place)

    def _replies(self, request: ReadLogsRequest) -> AsyncIterator[ReadLogsReply]:
        """Open the stream. There is no timeout when following, since a container may be silent."""
        replies = LogApi.READ.stream(self._cluster, request)
        return replies if request.follow else begun_within(replies, self._timeout_s)

    async def bytes(self) -> bytes:
        """Return the whole log, with stdout and stderr interleaved in the order received."""
        return b"".join([chunk.data async for chunk in self])

    async def text(self) -> str:
        """Return the whole log decoded as UTF-8, with invalid bytes replaced."""
        return (await self.bytes()).decode("utf-8", "replace")


class ArrayLogs(Logs):
    """The logs of the elements of a task array, one after another."""

    def __init__(
        self, elements: Callable[[], AsyncIterator[Task]], logs_of: Callable[[Task], Logs]
    ) -> None:
        self._elements = elements
        self._logs_of = logs_of
        self.has_gap = False

    async def __aiter__(self) -> AsyncIterator[LogChunk]:
        """Yield the chunks of each element that has started. `has_gap` reports deleted logs."""
        async for element in self._elements():
            if not element.cell_id:
                continue
            logs = self._logs_of(element)
            try:
                async for chunk in logs:
                    yield chunk
            except DomainError as error:
                if error.reason is not Reason.RESOURCE_NOT_FOUND:
                    raise
                self.has_gap = True
            self.has_gap = self.has_gap or logs.has_gap


class _Reading:
    """The progress of one read, across reconnections."""

    def __init__(self, request: ReadLogsRequest) -> None:
        self.request = ReadLogsRequest()
        self.request.CopyFrom(request)
        self.bytes_read = 0
        #: The bytes delivered since the request's resume position, by log stream.
        self.passed_on: dict[int, int] = dict.fromkeys(LogChunk.Stream.values(), 0)

    @property
    def can_resume(self) -> bool:
        """Return False for a partly read tail without a position: a new tail starts elsewhere."""
        is_tail = self.request.tail_lines and not self.request.resume_from
        return not (is_tail and self.bytes_read)

    def count(self, stream: int, size: int) -> None:
        self.passed_on[stream] += size
        self.bytes_read += size

    def go_on_from(self, place: str) -> None:
        self.request.resume_from = place
        self.passed_on = dict.fromkeys(self.passed_on, 0)
