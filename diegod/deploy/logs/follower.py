"""Reads the logs of a scope's containers: merged by time, or live across restarts and updates."""

import asyncio
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field
from heapq import merge
from struct import Struct
from tempfile import SpooledTemporaryFile
from typing import IO, TYPE_CHECKING, Protocol

from diegod.deploy.caller import Caller
from diegod.deploy.logs.scopes import LogScope
from diegod.models.errors import DomainError, Reason
from diegod.v1.record_pb2 import ActualLrp, Change, Task
from diegod.v1.stream_pb2 import LogChunk

if TYPE_CHECKING:
    from diegod.client import Client

_CONCURRENT_READS_MAX = 16
#: A longer log is buffered in a temporary file.
_MEMORY_BYTES = 4 << 20
_SIZE = Struct(">I")
_RETRY_S = 0.5


class LogWriter(Protocol):
    """Receives the log of one container."""

    def write(self, chunk: LogChunk) -> None: ...

    def close(self) -> None: ...


@dataclass
class LogFollower:
    caller: Caller
    client: "Client"
    open_writer: Callable[[str], LogWriter]  # receives the name of the container
    tail: int | None = None  # how many earlier lines of each container to include; None: all
    incomplete: int = field(default=0, init=False)  # the number of logs that could not be read
    _starting: set[str] = field(default_factory=set, init=False)  # may still get their first log

    async def read(self, containers: Sequence[tuple[str, ActualLrp | Task]]) -> int:
        """Write what they have logged so far, ordered by time. Return how many have a log."""
        if self.tail == 0:
            return len(containers)
        if len(containers) == 1:
            return await self._copy(*containers[0], follow=False, tail=self.tail)
        slots = asyncio.Semaphore(_CONCURRENT_READS_MAX)

        async def fill(spool: _Spool, name: str, container: ActualLrp | Task) -> bool:
            async with slots:
                return await self._stream(name, container, spool.add, follow=False, tail=self.tail)

        with ExitStack() as stack:
            spools = []
            for name, _ in containers:
                file = stack.enter_context(SpooledTemporaryFile(_MEMORY_BYTES))
                spools.append(_Spool(file, self.open_writer(name)))
            found = await asyncio.gather(
                *(fill(s, *c) for s, c in zip(spools, containers, strict=True))
            )
            for chunk, writer in merge(*spools, key=lambda part: part[0].at.ToNanoseconds()):
                writer.write(chunk)
            for spool in spools:
                spool.writer.close()
        return sum(found)

    async def follow(
        self, scopes: Sequence[LogScope], tasks: Sequence[tuple[str, Task]] = ()
    ) -> None:
        """Return when the scopes are over, and all their containers and these tasks have exited."""
        try:
            async with asyncio.TaskGroup() as group:
                for name, task in tasks:
                    group.create_task(self.follow_task(name, task))
                for scope in scopes:
                    group.create_task(self._follow_scope(scope, group))
        except ExceptionGroup as errors:
            raise errors.exceptions[0] from None

    async def follow_task(self, name: str, task: Task) -> Task:
        """Wait until the task starts, and follow its log. Return the record that was seen last."""
        tail = self.tail if task.cell_id else None
        async for task in self.client.tasks.follow(task.task_guid):  # noqa: B020
            if task.cell_id:
                await self._copy(name, task, follow=True, tail=tail)
                break
        return task

    async def _follow_scope(self, scope: LogScope, group: asyncio.TaskGroup) -> None:
        followed: set[str] = set()
        is_live = False  # `tail` does not apply to containers that start later
        async for reply in self.client.watch(scope.request):
            for change in [*reply.rows, *reply.changes]:
                scope.observe(change)
                row, guid = change.actual_lrp, change.actual_lrp.instance_guid
                if change.verb == Change.REMOVED:
                    followed.discard(guid)
                    self._starting.discard(guid)
                elif (row.cell_id or row.last_cell_id) and (name := scope.name_of(row)):
                    is_active = row.state in (ActualLrp.CLAIMED, ActualLrp.RUNNING)
                    (self._starting.add if is_active else self._starting.discard)(guid)
                    if guid not in followed:
                        followed.add(guid)
                        group.create_task(
                            self._follow_instance(name, row, None if is_live else self.tail)
                        )
            is_live = is_live or reply.rows_end
            if is_live and scope.is_over():
                self._starting -= followed
                return

    async def _follow_instance(self, name: str, row: ActualLrp, tail: int | None) -> None:
        """An instance has no log while its cell pulls the image, however long that takes."""
        while True:
            is_last_try = row.instance_guid not in self._starting
            if await self._copy(name, row, follow=True, tail=tail) or is_last_try:
                return
            await asyncio.sleep(_RETRY_S)

    async def _copy(
        self, name: str, container: ActualLrp | Task, *, follow: bool, tail: int | None
    ) -> bool:
        writer = self.open_writer(name)
        found = await self._stream(name, container, writer.write, follow=follow, tail=tail)
        writer.close()
        return found

    async def _stream(
        self,
        name: str,
        container: ActualLrp | Task,
        write: Callable[[LogChunk], None],
        *,
        follow: bool,
        tail: int | None,
    ) -> bool:
        """Return False if there is no log. A failure does not interrupt the other containers."""
        # The API reads 0 as "all lines". For a tail of 0, earlier lines are filtered by their time.
        since_ns = self.caller.clock.wall() * 1e9 if tail == 0 else 0
        logs = self.client.logs(container, follow=follow, tail_lines=1 if tail == 0 else tail or 0)
        has_warned = False
        try:
            async for chunk in logs:
                if logs.has_gap and not has_warned:
                    has_warned = True
                    self.caller.warn(f"{name}: earlier log output has been deleted")
                if chunk.at.ToNanoseconds() >= since_ns:
                    write(chunk)
        except DomainError as error:
            if error.reason is Reason.PERMISSION_DENIED:
                raise
            if error.reason is Reason.RESOURCE_NOT_FOUND:
                return False
            self.caller.warn(f"{name}: {error.message}")
            self.incomplete += 1
        return True


@dataclass(frozen=True)
class _Spool:
    """The chunks of one log. All logs together may not fit in memory."""

    file: IO[bytes]
    writer: LogWriter

    def add(self, chunk: LogChunk) -> None:
        self.file.write(_SIZE.pack(chunk.ByteSize()) + chunk.SerializeToString())

    def __iter__(self) -> Iterator[tuple[LogChunk, LogWriter]]:
        self.file.seek(0)
        while header := self.file.read(_SIZE.size):
            yield LogChunk.FromString(self.file.read(*_SIZE.unpack(header))), self.writer
