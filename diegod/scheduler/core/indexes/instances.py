"""The instances of LRPs, by LRP, domain and state."""

from collections.abc import Collection

from diegod.scheduler.core.indexes.counting import add_count, discard_value
from diegod.scheduler.core.indexes.keys import PROCESS, Key
from diegod.v1.record_pb2 import (
    ActualLrp,
)

_NONE: dict[str, ActualLrp] = {}


class LrpInstanceIndex:
    def __init__(self) -> None:
        #: Exactly the instances that wait for placement.
        self.unclaimed: dict[str, ActualLrp] = {}
        #: Preempted instances, which evacuate to free capacity for another workload.
        self.preempted: dict[str, ActualLrp] = {}
        #: For metrics: the instances that get no traffic.
        self.not_serving: dict[str, ActualLrp] = {}
        self._instances_of: dict[str, dict[str, ActualLrp]] = {}
        self._unclaimed_of: dict[str, dict[str, None]] = {}
        #: The number of suspect instances, by process and index.
        self._suspects: dict[tuple[str, int], int] = {}
        #: Instance counts by domain and process, and counts of adopted instances by process.
        self._in_domain: dict[str, dict[str, int]] = {}
        self._adopted: dict[str, int] = {}

    def instances_of(self, process_guid: str) -> list[ActualLrp]:
        """Return the LRP's instances sorted by index, with each index's ORDINARY one first."""
        rows = self.rows_of(process_guid)
        return sorted(rows, key=lambda row: (row.index, row.presence, row.instance_guid))

    def rows_of(self, process_guid: str) -> Collection[ActualLrp]:
        """Return the LRP's instances, in the order in which they last changed."""
        return self._instances_of.get(process_guid, _NONE).values()

    def unclaimed_of(self, process_guid: str) -> list[ActualLrp]:
        """Return the LRP's instances that wait for placement."""
        return [self.unclaimed[guid] for guid in self._unclaimed_of.get(process_guid, ())]

    def with_unclaimed(self) -> Collection[str]:
        """Return the guids of the LRPs that have instances waiting for placement."""
        return self._unclaimed_of.keys()

    def has_suspect(self, process_guid: str, index: int) -> bool:
        """Return whether an instance of this index is on a missing cell and may still run."""
        return (process_guid, index) in self._suspects

    def instance_count(self, process_guid: str) -> int:
        return len(self._instances_of.get(process_guid, _NONE))

    def started(self) -> list[str]:
        """Return the guids of the LRPs that have instances, in the order they got the first one."""
        return list(self._instances_of)

    def awaiting_freshness(self, domain: str, desired: Collection[str]) -> list[Key]:
        """Return the keys of the LRPs whose instances may have to stop once the domain is fresh."""
        return [
            Key(PROCESS, guid)
            for guid in self._in_domain.get(domain, {})
            if guid not in desired or guid in self._adopted
        ]

    def update(self, old: ActualLrp | None, row: ActualLrp, removed: bool) -> None:
        guid = row.instance_guid
        self.preempted.pop(guid, None)
        self.not_serving.pop(guid, None)
        if self.unclaimed.pop(guid, None) is not None:
            discard_value(self._unclaimed_of, row.process_guid, guid)
        siblings = self._instances_of.setdefault(row.process_guid, {})
        siblings.pop(guid, None)
        if old is not None:
            self._count_in_domain(old, -1)
            if old.presence == ActualLrp.SUSPECT:
                add_count(self._suspects, (old.process_guid, old.index), -1)
        if removed:
            if not siblings:
                del self._instances_of[row.process_guid]
            return
        siblings[guid] = row
        if row.state != ActualLrp.RUNNING or not row.routable:
            self.not_serving[guid] = row
        if row.makes_way_for and row.presence == ActualLrp.EVACUATING:
            self.preempted[guid] = row
        self._count_in_domain(row, 1)
        if row.presence == ActualLrp.SUSPECT:
            add_count(self._suspects, (row.process_guid, row.index), 1)
        if row.state == ActualLrp.UNCLAIMED and not row.placed_cell_id:
            self.unclaimed[guid] = row
            self._unclaimed_of.setdefault(row.process_guid, {})[guid] = None

    def _count_in_domain(self, row: ActualLrp, sign: int) -> None:
        processes = self._in_domain.setdefault(row.domain, {})
        add_count(processes, row.process_guid, sign)
        if not processes:
            del self._in_domain[row.domain]
        if row.adopted_revision:
            add_count(self._adopted, row.process_guid, sign)
