"""Merges the logs of an app's instances, and follows them across restarts and pushes."""

import asyncio
from collections.abc import Iterable, Iterator
from contextlib import ExitStack
from dataclasses import dataclass, field
from heapq import merge
from operator import itemgetter
from struct import Struct
from tempfile import SpooledTemporaryFile
from typing import IO

from diegod.cli.container_access.prefixed_logs import PrefixedLogs, print_lines
from diegod.deploy.lookup.apps import process_type
from diegod.v1.event_pb2 import WatchRequest
from diegod.v1.record_pb2 import ActualLrp, App, Change, DesiredLrp

_CONCURRENT_READS_MAX = 16
#: A longer log is buffered in a temporary file.
_MEMORY_BYTES = 4 << 20
_HEADER = Struct(">qQ")


def prefix_width(lrps: Iterable[DesiredLrp]) -> int:
    return max((len(f"{process_type(lrp)}/{max(lrp.instances - 1, 0)}") for lrp in lrps), default=0)


@dataclass
class InstanceLogs:
    output: PrefixedLogs
    app: App
    process: str  # empty: all process types
    tail: int | None  # None: all lines
    _types: dict[str, str] = field(default_factory=dict)  # by process guid
    _followed: set[str] = field(default_factory=set)  # instance guids

    async def print(self, lrps: Iterable[DesiredLrp]) -> None:
        """Print what the instances have logged so far, ordered by time."""
        self._types = {lrp.process_guid: process_type(lrp) for lrp in lrps}
        rows = await self.output.client.lrps.instances(domain=self.app.domain)
        rows = [row for row in rows if self._has_log(row)]
        if not rows:
            hint = "For a failed push, use --build or --release"
            self.output.session.say(f"{self.process or self.app.name} has no instances. {hint}")
        slots = asyncio.Semaphore(_CONCURRENT_READS_MAX)
        with ExitStack() as files:
            logs = [_Spool(files.enter_context(SpooledTemporaryFile(_MEMORY_BYTES))) for _ in rows]
            await asyncio.gather(*(self._read(*e, slots) for e in zip(rows, logs, strict=True)))
            for part in merge(*logs, key=itemgetter(0)):
                print_lines(*part)

    async def follow(self) -> None:
        """Return when the app is removed and its instances have stopped."""
        try:
            async with asyncio.TaskGroup() as group:
                await self._watch(group)
                self._followed.clear()
        except ExceptionGroup as errors:
            raise errors.exceptions[0] from None
        self.output.session.say(f"app {self.app.name} was removed")

    async def _read(self, row: ActualLrp, spool: "_Spool", slots: asyncio.Semaphore) -> None:
        async with slots:
            name = self._name(row)
            await self.output.copy(name, row, follow=False, tail=self.tail, write=spool.add)

    async def _watch(self, group: asyncio.TaskGroup) -> None:
        request = WatchRequest(kinds=["app", "desired_lrp", "actual_lrp"], domain=self.app.domain)
        exists = is_live = False
        async for reply in self.output.client.watch(request):
            for change in [*reply.rows, *reply.changes]:
                if change.HasField("desired_lrp"):
                    self._update_types(change.desired_lrp)
                elif change.HasField("actual_lrp"):
                    self._update_followed(change, group, is_live=is_live)
                elif change.app.name == self.app.name:
                    exists = change.verb != Change.REMOVED
            is_live = is_live or reply.rows_end
            if is_live and not exists:
                return

    def _update_types(self, lrp: DesiredLrp) -> None:
        if lrp.app == self.app.name and self.process in ("", process_type(lrp)):
            self._types[lrp.process_guid] = process_type(lrp)
        else:
            self._types.pop(lrp.process_guid, None)

    def _update_followed(self, change: Change, group: asyncio.TaskGroup, *, is_live: bool) -> None:
        """`is_live`: the change came after this command started, so --tail does not apply."""
        row = change.actual_lrp
        if change.verb == Change.REMOVED:
            self._followed.discard(row.instance_guid)
        elif self._has_log(row) and row.instance_guid not in self._followed:
            self._followed.add(row.instance_guid)
            group.create_task(self._copy(self._name(row), row, None if is_live else self.tail))

    async def _copy(self, name: str, row: ActualLrp, tail: int | None) -> None:
        """An instance has no log while its cell pulls the image, however long that takes."""
        while not await self.output.copy(name, row, follow=True, tail=tail):
            if row.instance_guid not in self._followed:
                return

    def _has_log(self, row: ActualLrp) -> bool:
        return row.process_guid in self._types and bool(row.cell_id or row.last_cell_id)

    def _name(self, row: ActualLrp) -> str:
        return f"{self._types[row.process_guid]}/{row.index}"


@dataclass(frozen=True)
class _Spool:
    """The lines of one log, with their times. All logs together may not fit in memory."""

    file: IO[bytes]

    def add(self, at_ns: int, lines: bytes) -> None:
        self.file.write(_HEADER.pack(at_ns, len(lines)) + lines)

    def __iter__(self) -> Iterator[tuple[int, bytes]]:
        self.file.seek(0)
        while header := self.file.read(_HEADER.size):
            at_ns, size = _HEADER.unpack(header)
            yield at_ns, self.file.read(size)
