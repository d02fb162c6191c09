"""Reads the logs of a scope's containers: merged by time, or live across restarts and updates."""

import asyncio
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass, field, replace
from heapq import merge
from struct import Struct
from tempfile import SpooledTemporaryFile
from typing import IO, TYPE_CHECKING, Protocol

from diegod.deploy.caller import Caller
from diegod.deploy.logs.containers import FoundLogs, LoggedContainer
from diegod.deploy.logs.scopes import LogScope
from diegod.deploy.logs.selection import LineFilter, LogSelection
from diegod.models.errors import DomainError, Reason
from diegod.models.timestamps import NS_PER_S, nanoseconds
from diegod.v1.record_pb2 import ActualLrp, Change, Task
from diegod.v1.stream_pb2 import LogChunk, RetainedLog

if TYPE_CHECKING:
    from diegod.client import Client

_CONCURRENT_READS_MAX = 16
#: Longer logs are buffered in a temporary file.
_MEMORY_BYTES = 4 << 20
_SIZE = Struct(">I")
_RETRY_S, _SLOWER_AFTER_FAILURE = 0.5, 4
#: How long after the end of a period its last lines may still arrive.
_LAST_LINES_S = 1.0


class LogWriter(Protocol):
    """Receives the log of one container."""

    def write(self, chunk: LogChunk) -> None: ...

    def close(self) -> None: ...


@dataclass
class LogFollower:
    caller: Caller
    client: "Client"
    open_writer: Callable[[str], LogWriter]  # receives the name of the container
    selection: LogSelection = field(default_factory=LogSelection)
    merges: bool = True  # False: the writers order the lines, so no log is buffered
    incomplete: int = field(default=0, init=False)  # the number of logs that could not be read
    _starting: set[str] = field(default_factory=set, init=False)  # may still get their first log

    async def show(self, found: FoundLogs, *, follow: bool) -> bool:
        """Report the notices, and write the logs. Return True if it followed them to their end."""
        for notice in dict.fromkeys(found.notices):
            self.caller.warn(notice)
        until = self.selection.until
        if not follow or (until is not None and until <= self.caller.clock.wall()):
            await self.read([*found.replaced, *found.current])
            return False
        await self.read(found.replaced)
        left_s = None if until is None else until - self.caller.clock.wall() + _LAST_LINES_S
        with suppress(TimeoutError):
            async with asyncio.timeout(left_s):
                await self.follow(found.source.scopes, found.source.tasks)
                return True
        return False

    async def read(self, containers: Sequence[tuple[str, LoggedContainer]]) -> int:
        """Write what they have logged so far, ordered by time. Return how many have a log."""
        tail = self.selection.tail
        if tail == 0:
            return len(containers)
        slots = asyncio.Semaphore(_CONCURRENT_READS_MAX)

        async def fill(spool: _Spool, name: str, container: LoggedContainer) -> bool:
            async with slots:
                write = spool.add if self.merges and len(containers) > 1 else spool.writer.write
                return await self._stream(name, container, write, follow=False, tail=tail)

        with SpooledTemporaryFile(_MEMORY_BYTES) as file:
            spools = [_Spool(file, self.open_writer(name)) for name, _ in containers]
            try:
                async with asyncio.TaskGroup() as group:
                    reads = [
                        group.create_task(fill(s, *c))
                        for s, c in zip(spools, containers, strict=True)
                    ]
            except ExceptionGroup as errors:
                raise errors.exceptions[0] from None
            for chunk, writer in merge(*spools, key=lambda part: nanoseconds(part[0].at)):
                writer.write(chunk)
        return sum(each.result() for each in reads)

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
        tail = self.selection.tail if task.cell_id else None
        async for task in self.client.tasks.follow(task.task_guid):  # noqa: B020
            if task.cell_id:
                with closing(self.open_writer(name)) as writer:
                    await self._stream(name, task, writer.write, follow=True, tail=tail)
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
                            self._follow_instance(
                                name, row, None if is_live else self.selection.tail
                            )
                        )
            is_live = is_live or reply.rows_end
            if is_live and scope.is_over():
                self._starting -= followed
                return

    async def _follow_instance(self, name: str, row: ActualLrp, tail: int | None) -> None:
        """Follow an instance's log for as long as the instance is starting or running.

        Its cell may still pull the image, or may be unreachable for a while.
        """
        writer, problem = _ResumingWriter(self.open_writer(name)), ""
        with closing(writer):
            while True:
                is_last_try = row.instance_guid not in self._starting
                selection = writer.remainder(replace(self.selection, tail=tail))
                try:
                    await read_log(
                        self.caller,
                        self.client,
                        row,
                        selection,
                        writer.write,
                        follow=True,
                        prefix=f"{name}: ",
                    )
                    return
                except DomainError as error:
                    if error.reason is Reason.PERMISSION_DENIED:
                        raise
                    if error.reason is not Reason.RESOURCE_NOT_FOUND and error.message != problem:
                        self.caller.warn(f"{name}: {(problem := error.message)}")
                if is_last_try:
                    self.incomplete += bool(problem)
                    return
                await asyncio.sleep(_RETRY_S * (_SLOWER_AFTER_FAILURE if problem else 1))

    async def _stream(
        self,
        name: str,
        container: LoggedContainer,
        write: Callable[[LogChunk], None],
        *,
        follow: bool,
        tail: int | None,
    ) -> bool:
        """Return False if there is no log. A failure does not interrupt the other containers."""
        prefix = f"{name}: " if name else ""
        selection = replace(self.selection, tail=tail)
        try:
            await read_log(
                self.caller, self.client, container, selection, write, follow=follow, prefix=prefix
            )
        except DomainError as error:
            if error.reason is Reason.PERMISSION_DENIED:
                raise
            if error.reason is Reason.RESOURCE_NOT_FOUND:
                if not follow and _had_output(container, selection):
                    self.caller.warn(prefix + error.message)
                return False
            self.caller.warn(prefix + error.message)
            self.incomplete += 1
        return True


async def read_log(
    caller: Caller,
    client: "Client",
    container: LoggedContainer,
    selection: LogSelection,
    write: Callable[[LogChunk], None],
    *,
    follow: bool,
    prefix: str,
) -> None:
    """Write the selected output of one container. `prefix` starts a warning. Raises DomainError."""
    tail, since, until = selection.tail, selection.since, selection.until
    if tail == 0:  # the API reads 0 as "all lines", so earlier lines are filtered by their time
        tail, since = 1, max(since or 0, caller.clock.wall())
    follow = follow and (until is None or until > caller.clock.wall())
    # The cell's last lines may not be the last ones that are selected.
    counts_here = not follow and (until is not None or selection.pattern is not None)
    lines = LineFilter(write, selection.pattern, tail if counts_here else None)
    tail_lines = 0 if counts_here else tail or 0
    logs = client.logs(container, follow=follow, tail_lines=tail_lines, since=since, until=until)
    gap, has_warned = f"{prefix}earlier log output has been deleted", False
    async for chunk in logs:
        if logs.has_gap and not has_warned:
            has_warned = True
            caller.warn(gap)
        lines.write(chunk)
    if logs.has_gap and not has_warned:
        caller.warn(gap)
    lines.close()


def _had_output(container: LoggedContainer, selection: LogSelection) -> bool:
    """Return whether a search is incomplete without the container's log."""
    if isinstance(container, Task) and selection.is_search:
        return nanoseconds(container.completed_at) > selection.period.since_ns
    return isinstance(container, RetainedLog)


@dataclass
class _ResumingWriter:
    """Writes each chunk once, although a later read repeats the last second of an earlier one."""

    writer: LogWriter
    _last_ns: int = 0
    _written_ns: int = -1  # up to this time, by the earlier reads

    def remainder(self, selection: LogSelection) -> LogSelection:
        """Return the selection for the next read."""
        if not self._last_ns:
            return selection
        self._written_ns = self._last_ns
        return replace(selection, tail=None, since=self._last_ns // NS_PER_S)

    def write(self, chunk: LogChunk) -> None:
        if (at_ns := nanoseconds(chunk.at)) > self._written_ns:
            self._last_ns = max(self._last_ns, at_ns)
            self.writer.write(chunk)

    def close(self) -> None:
        self.writer.close()


@dataclass(frozen=True)
class _Spool:
    """The chunks of one log, in a file that all logs share. They may not fit in memory."""

    file: IO[bytes]
    writer: LogWriter
    _extents: list[tuple[int, int]] = field(default_factory=list)

    def add(self, chunk: LogChunk) -> None:
        start = self.file.tell()
        end = start + self.file.write(_SIZE.pack(chunk.ByteSize()) + chunk.SerializeToString())
        if self._extents and self._extents[-1][1] == start:
            start = self._extents.pop()[0]
        self._extents.append((start, end))

    def __iter__(self) -> Iterator[tuple[LogChunk, LogWriter]]:
        """Close the writer after its last chunk, so a last line without a newline is in order."""
        for start, end in self._extents:
            position = start
            while position < end:
                self.file.seek(position)
                data = self.file.read(*_SIZE.unpack(self.file.read(_SIZE.size)))
                position += _SIZE.size + len(data)
                yield LogChunk.FromString(data), self.writer
        self.writer.close()
