"""Checks the invariants of finished instances, status checks and rollbacks.

A finished instance is never run again unless a user requests it or its version is replaced. An
instance that passes its status check is not stopped in favour of a replacement that does not. A
rollback without a version changes the definition, unless it aborts canaries.
"""

from typing import TYPE_CHECKING

from diegod.internal.v1.command_pb2 import Command, ControlLrp
from diegod.v1.definition_pb2 import LrpDefinition, UpdatePolicy
from diegod.v1.lrp_pb2 import ControlLrpRequest
from diegod.v1.record_pb2 import ActualLrp, Cell, Change, DesiredLrp, Rollout
from tests.sim.rows import Row

if TYPE_CHECKING:
    from tests.sim.ring import Ring

COUNTS = ("instances finished", "instances unhealthy", "healthy instances replaced")


class LifecycleCheck:
    def __init__(self, ring: "Ring") -> None:
        self._ring = ring
        self._rows = ring.history.rows
        #: For the definition revision of each restart: the revision that it copies.
        self._origins: dict[int, int] = {}

    def judge(self, command: Command, before: Row | None, change: Change) -> None:
        if isinstance(before, DesiredLrp) and before.version != change.desired_lrp.version:
            self._judge_version(command.control_lrp, before, change.desired_lrp)
        if not isinstance(before, ActualLrp):
            return
        after, counts = change.actual_lrp, self._ring.counts
        counts["instances finished"] += after.finished and not before.finished
        counts["instances unhealthy"] += after.health == ActualLrp.UNHEALTHY != before.health
        if before.finished:
            self._judge_finished(command, before)
        elif command.HasField("retire_instance") and before.health == ActualLrp.HEALTHY:
            self._judge_replaced(before)

    def _judge_version(self, control: ControlLrp, before: DesiredLrp, after: DesiredLrp) -> None:
        old, new = before.definition_revision, after.definition_revision
        origin = self._origins.get(old, old)
        if control.verb == ControlLrpRequest.RESTART:
            self._origins[new] = origin
        is_default = control.verb == ControlLrpRequest.ROLLBACK and not control.to_version
        is_abort = before.rollout.state == Rollout.CANARIES
        if is_default and not is_abort and self._origins.get(new, new) == origin:
            self._ring.complain(f"the rollback of {after.process_guid} only undid a restart")

    def _judge_finished(self, command: Command, row: ActualLrp) -> None:
        """Check a change to a finished instance.

        The brain may have acted on a definition that a user has since reverted.
        """
        kind = command.WhichOneof("command")
        if kind in ("control_lrp", "retire_index"):
            return
        known = self._ring.availability.sent.get(command.request_id)
        for rows in (self._rows, known) if known else (self._rows,):
            lrp = rows.lrps.get(row.process_guid)
            if lrp is None or lrp.stopped or lrp.removing:
                return
            is_global = lrp.mode == LrpDefinition.GLOBAL
            has_place = row.needs.cell_id in rows.cells if is_global else row.index < lrp.instances
            if not has_place or row.definition_revision != lrp.definition_revision:
                return
        name = f"{row.process_guid}/{row.index}"
        self._ring.complain(f"{name} had finished, but {kind} changed it: {command.cause}")

    def _judge_replaced(self, row: ActualLrp) -> None:
        lrp, cell = self._rows.lrps.get(row.process_guid), self._rows.cells.get(row.cell_id)
        if lrp is None or lrp.stopped or lrp.removing or row.index >= lrp.instances:
            return
        if row.presence != ActualLrp.EVACUATING or row.stopping:
            return
        if cell is None or cell.state != Cell.PRESENT or cell.HasField("drain"):
            return
        update = lrp.update
        if (update.strategy, update.order) != (UpdatePolicy.ROLLING, UpdatePolicy.START_FIRST):
            return
        self._ring.counts["healthy instances replaced"] += 1
        others = (
            other
            for other in self._rows.instances_of(row.process_guid)
            if other.index == row.index and other.presence == ActualLrp.ORDINARY
        )
        if not any(other.health == ActualLrp.HEALTHY for other in others):
            self._ring.complain(f"{row.process_guid}/{row.index} has no healthy replacement")
