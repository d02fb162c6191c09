"""Classifies the instances of one LRP: which run as desired, and which may need repair.

An LRP needs one instance at each place. A place is an index, or a cell if the LRP is GLOBAL. The
convergence rules (`process_repairs`) query `ProcessInstances` and add their steps to its planner.
The rules do not modify the instances' records.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from itertools import chain
from typing import TypeAlias

from diegod.internal.v1.command_pb2 import CreateInstance
from diegod.models.definitions.volume_locations import has_failed_over
from diegod.models.lifecycle.instance_health import passes_status_check
from diegod.models.lifecycle.retirement import Permission, may_stop, must_listen_first
from diegod.models.lifecycle.standbys import is_ready_or_standby
from diegod.models.timestamps import NS_PER_S, seconds
from diegod.scheduler.core.convergence.repairs import RepairPlanner
from diegod.scheduler.core.decision import RowVersion, process_key
from diegod.scheduler.core.lrps.actions import Step, evacuation, retirement
from diegod.scheduler.core.lrps.update_rules import UpdateRules
from diegod.scheduler.core.snapshot import ClusterSnapshot
from diegod.scheduler.core.steps import Steps, in_chunks
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import ActualLrp, Cell, DesiredLrp, Rollout

Place: TypeAlias = int | str


@dataclass
class Slot:
    """The instances at one index (or one cell of a GLOBAL LRP) that may need repair.

    There is at most one ORDINARY instance, plus any number of EVACUATING and SUSPECT instances.
    """

    index: int
    cell_id: str = ""  # set only for a GLOBAL LRP
    ordinary: ActualLrp | None = None
    evacuating: list[ActualLrp] = field(default_factory=list)
    suspects: list[ActualLrp] = field(default_factory=list)
    #: The evacuating or suspect instance that will become the ordinary one again.
    returning: ActualLrp | None = None

    def add(self, row: ActualLrp) -> None:
        if row.presence == ActualLrp.ORDINARY:
            self.ordinary = row
        elif row.presence == ActualLrp.EVACUATING:
            self.evacuating.append(row)
        else:
            self.suspects.append(row)

    def rows(self) -> Iterator[ActualLrp]:
        if self.ordinary is not None:
            yield self.ordinary
        yield from self.evacuating
        yield from self.suspects


@dataclass(frozen=True)
class InstanceCounts:
    count: int
    old: Sequence[ActualLrp]
    healthy: Sequence[ActualLrp]  # only those of the current definition

    @property
    def unfinished(self) -> int:
        """The number of instances of the current definition that are not healthy yet."""
        return self.count - len(self.old) - len(self.healthy)


class ProcessInstances:
    """The instances of one LRP, classified for one convergence pass.

    The LRP needs one instance at each place, which is an index, or a cell if the LRP is GLOBAL.

    - `settled` holds the ORDINARY instances, of any definition, that run on cells where they can
      stay.
    - `slots` holds a `Slot` for each place that may need repair. Such a place can have a settled
      instance too.
    - `extra` holds the instances that belong to no place.

    A place with only a settled instance gets no `Slot`, so the rules skip most instances. Call
    `prepare` before any rule, and `compute_tally` before reading `tally`.
    """

    def __init__(
        self,
        planner: RepairPlanner,
        desired: DesiredLrp,
        settled: dict[Place, ActualLrp],
        slots: dict[Place, Slot],
        extra: Sequence[ActualLrp],
    ) -> None:
        self.planner = planner
        self.snapshot = planner.snapshot
        self.desired = desired
        self.key = process_key(desired.process_guid)
        self.rules = UpdateRules.of(desired)
        self.is_global = desired.mode == LrpDefinition.GLOBAL
        self.settled = settled
        self.slots = slots
        self.extra = extra
        #: The number of evacuations that have just been decided and are not in the snapshot yet.
        self.new_evacuations = 0
        self._tally: InstanceCounts | None = None
        self._ended: set[str] = set()
        self._returned: set[str] = set()
        self._unserved: set[Place] = set()
        self._place_of: dict[str, Place] = {}  # by instance; to update `_unserved` when one stops

    def prepare(self) -> Steps[None]:
        for chunk in in_chunks(self.rows()) if self.planner.sent else ():
            yield
            self.new_evacuations += sum(self._is_sent("EvacuateInstance", row) for row in chunk)
        for slots in in_chunks(self.slots.values()):
            yield
            for slot in slots:
                slot.evacuating.sort(key=_guid)
                slot.suspects.sort(key=_guid)
                slot.returning = self._returning(slot)
        if not self.rules.starts_first or any(map(is_unhealthy, self.slots.values())):
            yield from self._count_unserved()

    def compute_tally(self) -> Steps[None]:
        """Compute `tally`, unless that is already done."""
        if self._tally is not None:
            return
        wanted, rolls = self.desired.definition_revision, self.desired.rollout.state
        rows = [
            row
            for place, row in self.settled.items()
            if place not in self.slots and self._accepts_instance(row.cell_id)
        ]
        yield
        old = [row for row in rows if row.definition_revision != wanted]
        yield
        if not old and rolls == Rollout.DONE:
            self._tally = InstanceCounts(len(rows), old, rows)  # their health is not needed
            return
        healthy: list[ActualLrp] = []
        for chunk in in_chunks(rows):
            yield
            new = (row for row in chunk if row.definition_revision == wanted)
            healthy += (row for row in new if self.is_healthy(row))
        self._tally = InstanceCounts(len(rows), old, healthy)

    # Queries about one row.

    def is_old(self, row: ActualLrp) -> bool:
        """Return whether the instance's definition differs from the LRP's current one.

        After a rollback, the instance's definition is the newer of the two.
        """
        return row.definition_revision != self.desired.definition_revision

    def is_lost(self, row: ActualLrp) -> bool:
        return is_on_cell(row) and not self.snapshot.is_present(row.cell_id)

    def is_removable_now(self, row: ActualLrp) -> bool:
        """Return whether retiring the instance deletes it at once, without waiting for its cell."""
        return not is_on_cell(row) or self.is_lost(row)

    def serves(self, row: ActualLrp | None) -> bool:
        """Return whether the instance runs on a present cell and is not about to stop."""
        if row is None or row.state != ActualLrp.RUNNING or self._is_ending(row):
            return False
        return row.instance_guid not in self._ended and self.snapshot.is_present(row.cell_id)

    def is_available(self, row: ActualLrp | None) -> bool:
        """Return whether the instance runs, is not about to stop, and is routable or a standby."""
        return row is not None and is_ready_or_standby(row, self.desired) and self.serves(row)

    def is_healthy(self, row: ActualLrp | None) -> bool:
        """Return whether the instance is available, passes its checks, and has run for long enough.

        If the instance only has to run longer, schedule another check for that time. An instance
        that has finished successfully counts as healthy.
        """
        if row is not None and row.finished:
            return True
        if row is None or row.unhealthy_reason or not self.is_available(row):
            return False
        if not passes_status_check(row) and self.has_healthy_old:
            return False
        if self.must_listen_first(row):
            return False
        return self.planner.is_due(self.key, seconds(row.since) + self.rules.min_healthy_s)

    def must_listen_first(self, row: ActualLrp) -> bool:
        """Return whether this new instance has yet to open ports that old instances listen on."""
        if not row.listening.closed_ports or self.is_old(row):
            return False
        return must_listen_first(row, self.desired, self._old_open_ports)

    def may_stop(self, row: ActualLrp, *, but: ActualLrp | None = None) -> Permission:
        """Return whether the instance may stop, by the BBS's rule in `models.lifecycle.retirement`.

        Other instances that are about to stop or to become ORDINARY again are treated as if that
        had already happened. If the instance may stop at a known later time, schedule another check
        for then. `but` is an instance that does not count as a replacement.
        """
        neighbours = [
            other
            for other in self._rows_at_same_place(row)
            if other is not but and (other is row or not self._is_about_to_end(other))
        ]
        now_ns, unserved = int(self.planner.now * NS_PER_S), self._unserved_except_row(row)
        cells = self.snapshot.cells
        found = may_stop(row, self.desired, neighbours, cells.get, now_ns, unserved)
        if found.at_ns and not found.granted:
            self.planner.is_due(self.key, found.at_ns / NS_PER_S)
        return found

    def drained_cell(self, row: ActualLrp) -> Cell | None:
        """Return the instance's cell if that cell is being drained, or else None."""
        cell_id = row.cell_id or row.placed_cell_id
        if not cell_id or cell_id in self.snapshot.steady or not self.snapshot.is_present(cell_id):
            return None
        return self.snapshot.cells[cell_id]

    def is_past_deadline(self, row: ActualLrp) -> bool:
        """Return whether the instance's cell is being drained and the drain deadline has passed."""
        cell = self.drained_cell(row)
        return cell is not None and self.planner.is_due(self.key, self.planner.drain_deadline(cell))

    # Queries about the whole LRP.

    @property
    def is_rolling(self) -> bool:
        """Whether the state of the rollout allows replacing old instances.

        A finished rollout allows it too, because old instances can appear later, for example when
        the BBS adopts running containers after a restore.
        """
        return self.desired.rollout.state in (Rollout.ROLLING, Rollout.DONE)

    @cached_property
    def waits_for_old(self) -> bool:
        """Whether the LRP's versions must not run concurrently, and an old instance remains."""
        return self.rules.recreates and any(
            self.is_old(row) and not self.is_removable_now(row)
            for row in chain(self.rows(), self.extra)
        )

    @cached_property
    def has_healthy_old(self) -> bool:
        """Whether an old instance passes its status check, so that new instances must pass too."""
        old = (row for row in self.rows() if self.is_old(row))
        return any(passes_status_check(row) and self.is_available(row) for row in old)

    @cached_property
    def _old_open_ports(self) -> frozenset[int]:
        old = (row for row in self.rows() if self.is_old(row) and self.is_available(row))
        return frozenset(port for row in old for port in row.listening.open_ports)

    def may_create(self, slot: Slot) -> bool:
        if self.rules.starts_first:
            return True
        if not self._accepts_instance(slot.cell_id):
            return False
        if any(not self.is_removable_now(row) for row in slot.evacuating):
            return False
        return not self.waits_for_old

    def rows(self) -> Iterator[ActualLrp]:
        """Yield all of the LRP's instances, except the surplus ones in `extra`."""
        for place, row in self.settled.items():
            if place not in self.slots:
                yield row
        for slot in self.slots.values():
            yield from slot.rows()

    @property
    def tally(self) -> InstanceCounts:
        """The counts of the running instances that are in `settled` but not in `slots`."""
        assert self._tally is not None
        return self._tally

    def open_slots(self) -> Iterator[Slot]:
        """Return the entries of `slots`, except those on cells that accept no new instance now."""
        return (slot for slot in self.slots.values() if self._accepts_instance(slot.cell_id))

    def _rows_at_same_place(self, row: ActualLrp) -> Iterable[ActualLrp]:
        """Return all instances with the index of `row`, or on its cell if the LRP is GLOBAL."""
        slot = self.slots.get(self._place_of.get(row.instance_guid, row.index))
        return slot.rows() if slot is not None else (row,)

    def _unserved_except_row(self, row: ActualLrp) -> int:
        place = self._place_of.get(row.instance_guid, row.index)
        return len(self._unserved) - (place in self._unserved)

    def unserved_elsewhere(self, slot: Slot) -> int:
        """Count the LRP's other indexes (cells, if it is GLOBAL) that have no available instance.

        The count is valid only for an LRP whose instances must stop before their replacements
        start.
        """
        place: Place = slot.cell_id if self.is_global else slot.index
        return len(self._unserved) - (place in self._unserved)

    # Actions.

    def creation(self, slot: Slot, reason: str) -> Step:
        action = CreateInstance(
            process_guid=self.desired.process_guid,
            index=slot.index,
            desired_revision=self.desired.provenance.revision,
            cell_id=slot.cell_id,
        )
        return action, f"{self.desired.process_guid}/{slot.index}: {reason}"

    def end(self, row: ActualLrp, reason: str) -> bool:
        """Plan to retire the instance, and return whether the retirement was planned.

        Do nothing if the instance is already stopping or may not stop yet, or if repairs are paused
        because many cells are missing.
        """
        if row.instance_guid in self._ended or row.instance_guid in self._returned:
            return False
        if row.stopping and not self.is_removable_now(row):
            return False
        if not self.may_stop(row).granted:
            return False
        if not self.unless_held(row, retirement(row, reason)):
            return False
        self._ended.add(row.instance_guid)
        if (place := self._place_of.get(row.instance_guid)) is not None:
            self._note_whether_served(place)
        return True

    def has_only_ordinary(self, slot: Slot) -> bool:
        """Return whether the planned steps leave `slot` with no EVACUATING or SUSPECT instance."""
        return all(
            row.instance_guid in self._ended and self.is_removable_now(row)
            for row in slot.evacuating + slot.suspects
        )

    def start_evacuation(self, slot: Slot, row: ActualLrp, why: str) -> bool:
        """Plan to evacuate the instance and create its replacement. Return False if not allowed.

        The evacuating instance keeps serving while the replacement starts.
        """
        if row.instance_guid in self._returned:
            return False
        if not self.unless_held(row, evacuation(row, why), self.creation(slot, why)):
            return False
        self.new_evacuations += 1
        slot.evacuating.append(row)
        return True

    def mark_returned(self, slot: Slot) -> None:
        """Make later rules treat `slot.returning` as the ORDINARY instance that it will become.

        No further step on that instance is allowed in this pass, because a step would need the next
        revision of the instance's record.
        """
        row = slot.returning
        assert row is not None
        slot.evacuating = [each for each in slot.evacuating if each is not row]
        slot.suspects = [each for each in slot.suspects if each is not row]
        slot.ordinary, slot.returning = row, None
        self._returned.add(row.instance_guid)

    def unless_held(self, row: ActualLrp, *steps: Step) -> bool:
        """Plan steps that stop or replace the instance, and return whether they were planned.

        No step is planned while repairs are paused because many cells are missing.
        """
        return self.planner.decide_unless_held(self.key, steps, row.cell_id)

    def _count_unserved(self) -> Steps[None]:
        """Record which indexes (or cells, if the LRP is GLOBAL) have no available instance.

        This full scan runs once. Afterwards, `end` updates only the entry of the instance that it
        stops.
        """
        for places in in_chunks(list(dict.fromkeys(chain(self.settled, self.slots)))):
            yield
            for place in places:
                for row in self._rows_at(place):
                    self._place_of[row.instance_guid] = place
                self._note_whether_served(place)

    def _note_whether_served(self, place: Place) -> None:
        slot = self.slots.get(place)
        takes = self._accepts_instance(slot.cell_id if slot else self.settled[place].cell_id)
        rows = self._rows_at(place)
        if takes and not any(self._stays_finished(row) or self.is_available(row) for row in rows):
            self._unserved.add(place)
        else:
            self._unserved.discard(place)

    def _stays_finished(self, row: ActualLrp) -> bool:
        """An update immediately replaces a finished instance with one that is not ready yet."""
        return row.finished and not self.is_old(row)

    def _rows_at(self, place: Place) -> list[ActualLrp]:
        slot = self.slots.get(place)
        return list(slot.rows()) if slot else [self.settled[place]]

    def _is_about_to_end(self, row: ActualLrp) -> bool:
        return row.instance_guid in self._ended or self._is_ending(row)

    def _is_ending(self, row: ActualLrp) -> bool:
        """Return whether the instance is stopping, or the brain has sent a command to retire it."""
        return row.stopping or self._is_sent("RetireInstance", row)

    def _is_sent(self, action: str, row: ActualLrp) -> bool:
        """Return whether this action on the instance was sent, but is not in the snapshot yet."""
        sent = self.planner.sent
        return bool(sent) and RowVersion(action, row.instance_guid, row.provenance.revision) in sent

    def _accepts_instance(self, cell_id: str) -> bool:
        """Return whether the cell accepts a new instance now. Only GLOBAL LRPs are checked."""
        return not self.is_global or accepts_workloads(self.snapshot, cell_id)

    def _returning(self, slot: Slot) -> ActualLrp | None:
        ordinary = slot.ordinary
        if ordinary is not None and self._stays_finished(ordinary):
            return None
        if not self.serves(ordinary):
            for row in slot.suspects:
                if self._is_back(row):
                    return row
        return next((row for row in slot.evacuating if self._is_wanted_back(slot, row)), None)

    def _is_back(self, suspect: ActualLrp) -> bool:
        """Return whether a SUSPECT instance can become ORDINARY again, because its cell is back.

        If the cell is being drained, the instance stays SUSPECT until its replacement runs, like an
        evacuating instance. At the drain deadline, the instance becomes ORDINARY and is stopped.
        """
        if self._is_ending(suspect) or not self.snapshot.is_present(suspect.cell_id):
            return False
        if has_failed_over(self.snapshot.volumes, suspect):
            return False
        return self.drained_cell(suspect) is None or self.is_past_deadline(suspect)

    def _is_wanted_back(self, slot: Slot, row: ActualLrp) -> bool:
        """Return whether the brain evacuated the instance for a reason that no longer applies.

        The reason no longer applies if the update was rolled back, the drain was cancelled, or the
        preempting workload no longer waits. Evacuations that a user requested, and evacuations for
        rebalancing, are never undone.
        """
        if self._is_ending(row) or self.is_old(row) or not row.provenance.by.startswith("brain/"):
            return False
        if row.cell_id not in self.snapshot.steady or row.state != ActualLrp.RUNNING:
            return False
        if row.for_balance:
            return False
        if row.makes_way_for and self.snapshot.is_waiting(row.makes_way_for):
            return False
        ordinary = slot.ordinary
        return ordinary is None or self.is_old(ordinary) or not self.serves(ordinary)


def is_settled(row: ActualLrp) -> bool:
    """Return whether the instance is ORDINARY, running, and neither stopping nor unhealthy.

    The state of the instance's cell is not checked.
    """
    is_ordinary = row.presence == ActualLrp.ORDINARY
    is_running = row.state == ActualLrp.RUNNING and not row.stopping
    return is_ordinary and is_running and not row.unhealthy_reason


def is_unhealthy(slot: Slot) -> bool:
    """Return whether the instance `slot.ordinary` has failed its checks and is not stopping."""
    row = slot.ordinary
    return row is not None and row.unhealthy_reason != "" and not row.stopping


def accepts_workloads(snapshot: ClusterSnapshot, cell_id: str) -> bool:
    """Return whether the cell accepts new workloads, regardless of its free capacity."""
    if cell_id not in snapshot.steady:
        return False
    cell = snapshot.cells[cell_id]
    return not cell.cordoned and not cell.unhealthy_reason


def is_on_cell(row: ActualLrp) -> bool:
    return row.state in (ActualLrp.CLAIMED, ActualLrp.RUNNING)


def _guid(row: ActualLrp) -> str:
    return row.instance_guid
