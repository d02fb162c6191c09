"""Counts instances by LRP and by cell in memory, so that summaries read no instance rows.

The index advances by reading the stored change history, so it matches the caller's snapshot
exactly. It reads all rows only at first, and if the history that it needs was compacted.
"""

import asyncio
from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass
from sys import intern
from typing import NamedTuple

from diegod.models.lifecycle.instance_counts import InstanceCondition, condition_of, counts_of
from diegod.raftbbs.api.member_handle import MemberHandle, unhurried
from diegod.raftbbs.store.state import StateView
from diegod.status.problems.workloads import is_untroubled, is_waiting
from diegod.v1.record_pb2 import ActualLrp, Change, InstanceCounts

_UPDATE_EVERY_S = 1.0
_NOT_LOADED = -1


class InstanceGroup(NamedTuple):
    """Instances of one LRP that all summaries count in the same way."""

    process_guid: str
    domain: str
    is_adopted: bool
    condition: InstanceCondition


class CellUse(NamedTuple):
    instances: int = 0
    memory_mb: int = 0
    disk_mb: int = 0
    containers: int = 0


@dataclass(frozen=True)
class InstanceSummary:
    """The counts at one revision. Later changes do not affect them."""

    lrps: Mapping[str, Mapping[InstanceGroup, int]]  # by process guid
    cells: Mapping[str, CellUse]
    #: The LRP of each instance that is not `is_untroubled`, and whether it `is_waiting`.
    troubled: Mapping[str, tuple[str, bool]]

    def counts(self, process_guid: str) -> InstanceCounts:
        groups = self.lrps.get(process_guid, {})
        return counts_of((group.condition, count) for group, count in groups.items())


class _Entry(NamedTuple):
    group: InstanceGroup
    cell_id: str
    placed_cell_id: str
    memory_mb: int
    disk_mb: int
    containers: int


class InstanceIndex:
    """The in-memory instance counts.

    Query it right after opening the snapshot, so that snapshots arrive in revision order.
    """

    def __init__(self) -> None:
        self._lock = asyncio.Lock()
        self._clear()

    def _clear(self) -> None:
        self._revision = _NOT_LOADED
        self._entries: dict[str, _Entry] = {}
        self._lrps: dict[str, Mapping[InstanceGroup, int]] = {}
        self._uses: dict[str, CellUse] = {}
        self._on_cell: defaultdict[str, set[str]] = defaultdict(set)
        self._troubled: dict[str, tuple[str, bool]] = {}

    async def summary(self, state: StateView) -> InstanceSummary:
        await self._advance(state)
        return InstanceSummary(dict(self._lrps), dict(self._uses), dict(self._troubled))

    async def guids_on(self, state: StateView, cell_id: str) -> list[str]:
        """Return the instances that run on a cell or are placed on it."""
        await self._advance(state)
        return list(self._on_cell.get(cell_id, ()))

    async def keep_current(self, handle: MemberHandle) -> None:
        """Advance in the background, so that a request has only a few changes left to read."""
        feed = handle.member.feed
        while True:
            if not feed.has_changed(["actual_lrp"], self._revision):
                self._revision = max(self._revision, feed.revision)
            else:
                async with handle.snapshot() as state:
                    await self._advance(state)
            await asyncio.sleep(_UPDATE_EVERY_S)

    async def _advance(self, state: StateView) -> None:
        """Apply new changes to the index.

        If the caller is cancelled, the next one repeats the changes, with the same result.
        """
        async with self._lock:
            counters = state.counters()
            if self._revision < counters.compacted:
                self._clear()
                async for _, row in unhurried(state.tables.actual_lrps.scan(state.transaction)):
                    self._update(row, is_removed=False)
            else:
                async for change in unhurried(state.changes_after(self._revision)):
                    if change.HasField("actual_lrp"):
                        self._update(change.actual_lrp, is_removed=change.verb == Change.REMOVED)
            self._revision = max(self._revision, counters.revision)

    def _update(self, row: ActualLrp, *, is_removed: bool) -> None:
        guid = row.instance_guid
        if (old := self._entries.pop(guid, None)) is not None:
            self._count(guid, old, -1)
        self._troubled.pop(guid, None)
        if not is_removed:
            self._entries[guid] = self._entry(row)
            self._count(guid, self._entries[guid], 1)
            if not is_untroubled(row):
                self._troubled[guid] = self._entries[guid].group.process_guid, is_waiting(row)

    def _entry(self, row: ActualLrp) -> _Entry:
        """Build the entry for a row. Entries share their groups and cell IDs, to save memory."""
        group = InstanceGroup(
            row.process_guid, row.domain, bool(row.adopted_revision), condition_of(row)
        )
        known = (each for each in self._lrps.get(group.process_guid, ()) if each == group)
        needs, cells = row.needs.resources, (intern(row.cell_id), intern(row.placed_cell_id))
        return _Entry(next(known, group), *cells, needs.memory_mb, needs.disk_mb, needs.containers)

    def _count(self, guid: str, entry: _Entry, sign: int) -> None:
        group = entry.group
        groups = dict(self._lrps.pop(group.process_guid, {}))  # a summary may share the old one
        if count := groups.pop(group, 0) + sign:
            groups[group] = count
        if groups:
            self._lrps[group.process_guid] = groups
        for cell_id in filter(None, (entry.cell_id, entry.placed_cell_id)):
            guids = self._on_cell[cell_id]
            (guids.add if sign > 0 else guids.discard)(guid)
            if not guids:
                del self._on_cell[cell_id]
        cell_id = entry.cell_id or entry.placed_cell_id
        if cell_id and group.condition.state != ActualLrp.CRASHED:
            use = self._uses.pop(cell_id, None) or CellUse()
            if use.instances + sign:
                self._uses[cell_id] = CellUse(
                    use.instances + sign,
                    use.memory_mb + sign * entry.memory_mb,
                    use.disk_mb + sign * entry.disk_mb,
                    use.containers + sign * entry.containers,
                )
