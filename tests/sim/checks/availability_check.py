"""Checks that the cluster stops a serving instance only when its LRP's policy allows it.

An instance is serving when its row is RUNNING, routable, and has no stop request. Faults and users
may remove any instance, but the cluster itself must respect the policy. So the number of serving
instances never falls below N, minus those lost to faults and those that the policy allows to be
unavailable. Each decrease is checked when it is decided.

A standby counts as serving, and an update replaces the primary only after all standbys.

The rows are checked whenever a brain retires an instance. The machines are checked whenever an
agent stops a container, which the instance's row must have requested.
"""

from collections.abc import Mapping
from typing import TYPE_CHECKING

from diegod.internal.v1.command_pb2 import Command
from diegod.models.databases.members import is_database_member
from diegod.scheduler.core.lrps.rollout import _REPLACED
from diegod.scheduler.lock import TTL_S
from diegod.v1.definition_pb2 import LrpDefinition, UpdatePolicy
from diegod.v1.record_pb2 import ActualLrp, Cell, Change, DesiredLrp
from tests.sim.checks import network_mode_check
from tests.sim.recording_client import KnownRows
from tests.sim.rows import Row, rows_of

if TYPE_CHECKING:
    from tests.sim.ring import Ring
    from tests.sim.roles import SimCell


#: The maximum age of a brain's view when it sends a command. A brain acts while its lease is valid,
#: even if it receives no updates.
JUST_NOW_S = TTL_S
#: A brain extrapolates the newest timestamp with its own clock. Because leaders change, replicated
#: time may lag by this much when the brain's command takes effect.
CLOCK_AHEAD_S = 0.5


class AvailabilityCheck:
    def __init__(self, ring: "Ring") -> None:
        self._ring = ring
        self._rows = ring.history.rows
        #: The brain's view at the time of each request, by request id.
        self.sent: dict[str, KnownRows] = {}
        #: Instances whose volume an operator has recovered on another cell, which must stop.
        self.with_replaced_volume: set[str] = set()
        #: The time until which each version of an LRP, instance or cell was current.
        self._until_s: dict[tuple[str, int], float] = {}

    def judge(self, command: Command, before: Row | None, change: Change) -> None:
        """Check a change before it is applied to the rows."""
        if isinstance(before, DesiredLrp | ActualLrp | Cell):
            self._until_s[_version(before)] = self._rows.at_s
        if isinstance(before, ActualLrp):
            self._judge_order(command, before)
        if command.WhichOneof("command") != "retire_instance" or not isinstance(before, ActualLrp):
            return
        self._ring.counts["instances retired"] += 1
        lrp = self._rows.lrps.get(before.process_guid)
        if lrp is None:
            if not self._rows.is_fresh(before.domain):
                self._ring.complain(f"{_name(before)} went, and {before.domain} is not fresh")
        elif _is_needed(before, lrp) and (why := self._objections(command, before, lrp)):
            what = f"{_name(before)} was ended while it served: {why}"
            self._ring.complain(f"{what}; {command.cause}")

    def _judge_order(self, command: Command, row: ActualLrp) -> None:
        """Check that the brain knew no outdated standby when it began to replace a primary."""
        known = self.sent.get(command.request_id)
        lrp = known.lrps.get(row.process_guid) if known else None
        if known is None or lrp is None or not lrp.update.allow_standbys:
            return
        if command.cause != _REPLACED or not serves(row):
            return
        self._ring.counts["primaries replaced"] += 1
        for other in known.instances_of(row.process_guid):
            is_old = other.definition_revision != lrp.definition_revision
            is_wanted = other.presence == ActualLrp.ORDINARY and other.index < lrp.instances
            if is_old and is_wanted and _is_needed(other, lrp) and not serves(other):
                self._ring.complain(f"{_name(row)} was replaced before the standby {_name(other)}")

    def stopped(self, cell: "SimCell", handle: str) -> None:
        """Check that the agent was allowed to stop this running container."""
        row = self._rows.instances.get(handle.removeprefix("l-"))
        if row is None or row.cell_id != cell.name or not serves(row):
            return
        if row.instance_guid in self.with_replaced_volume:
            return
        if network_mode_check.has_lost_owner(cell, handle):
            return
        registered = self._rows.cells.get(cell.name)
        if registered is not None and registered.incarnation == row.cell_incarnation:
            self._ring.complain(f"{cell.name} stopped {_name(row)}, and nobody had asked for that")

    def _objections(self, command: Command, row: ActualLrp, lrp: DesiredLrp) -> str:
        """Return an objection to the retirement, or "" if it is valid.

        The current rows or the brain's view at the time of the command must justify it. A
        retirement is conditional only on one instance's version, so the brain is not at fault for
        user changes or crashes in between. Its view must have been current until shortly before.
        """
        guid = row.process_guid
        why = self._objection(row, lrp, self._rows.instances_of(guid), self._rows.cells)
        heard = self.sent.get(command.request_id)
        if not why or heard is None or guid not in heard.lrps:
            return why
        lrp, instances = heard.lrps[guid], heard.instances_of(guid)
        everywhere = lrp.mode == LrpDefinition.GLOBAL
        cells = [cell for id_, cell in heard.cells.items() if everywhere or id_ == row.cell_id]
        known = (lrp, *instances, *cells)
        was_so = all(self._was_so(each, heard.at_s - JUST_NOW_S) for each in known)
        return self._objection(row, lrp, instances, heard.cells) if was_so else why

    def _was_so(self, row: DesiredLrp | ActualLrp | Cell, at_s: float) -> bool:
        return self._until_s.get(_version(row), self._rows.at_s) >= at_s

    def _objection(
        self,
        row: ActualLrp,
        lrp: DesiredLrp,
        instances: list[ActualLrp],
        cells: Mapping[str, Cell],
    ) -> str:
        """Return the reason why this serving instance must not stop now, or "" if it may."""
        if lrp.removing or lrp.stopped or self._is_on_lost_ground(row, lrp, cells):
            return ""
        is_global = lrp.mode == LrpDefinition.GLOBAL
        if not is_global and row.index >= lrp.instances:
            return ""
        others = [other for other in instances if other.instance_guid != row.instance_guid]
        is_suspect = row.presence == ActualLrp.SUSPECT  # as in Diego, until another instance runs
        if any(
            o.index == row.index and (_is_needed(o, lrp) or o.finished or (is_suspect and _runs(o)))
            for o in others
        ):
            return ""
        is_old = row.definition_revision != lrp.definition_revision
        if lrp.update.strategy == UpdatePolicy.RECREATE and is_old:
            return ""
        places = _open_cells(cells) if is_global else [*range(lrp.instances)]
        upload = {o.cell_id if is_global else o.index: None for o in others if _is_needed(o, lrp)}
        upload |= {o.last_cell_id if is_global else o.index: None for o in others if o.finished}
        count = sum(place in upload for place in places)
        if count >= len(places) - max_unavailable(lrp):
            return ""
        return f"{count} of {len(places)} others serve ({rows_of(self._rows, lrp)})"

    def _is_on_lost_ground(
        self, row: ActualLrp, lrp: DesiredLrp, cells: Mapping[str, Cell]
    ) -> bool:
        """Whether the instance's cell is gone, or a drain requires the instance to stop.

        A drain does so at its deadline, or immediately for a GLOBAL LRP.
        """
        cell = cells.get(row.cell_id)
        if cell is None:
            return True
        if cell.state == Cell.MISSING and row.presence == ActualLrp.EVACUATING:
            return True  # lost to the fault; an evacuating instance does not become SUSPECT
        if not cell.HasField("drain"):
            return False
        if lrp.mode == LrpDefinition.GLOBAL:
            return True
        if is_database_member(row) and lrp.instances > 1:
            return False
        return cell.drain.deadline_at.ToNanoseconds() / 1e9 <= self._rows.at_s + CLOCK_AHEAD_S


def _open_cells(cells: Mapping[str, Cell]) -> list[int | str]:
    """Return the cells on which a GLOBAL LRP should have an instance."""
    return [
        cell.cell_id
        for cell in cells.values()
        if cell.state == Cell.PRESENT
        and not (cell.cordoned or cell.HasField("drain") or cell.unhealthy_reason)
    ]


def serves(row: ActualLrp) -> bool:
    return row.state == ActualLrp.RUNNING and row.routable and not row.stopping


def _is_needed(row: ActualLrp, lrp: DesiredLrp) -> bool:
    if is_database_member(row) and row.health not in (row.UNCHECKED, row.HEALTHY):
        return serves(row)
    return serves(row) or (lrp.update.allow_standbys and _runs(row) and not row.unhealthy_reason)


def _runs(row: ActualLrp) -> bool:
    return row.state == ActualLrp.RUNNING and not row.stopping


def max_unavailable(lrp: DesiredLrp) -> int:
    """Return how many instances the LRP's policy allows to be unavailable during an update."""
    update = lrp.update
    stops_first = (
        update.order == UpdatePolicy.STOP_FIRST
        or update.strategy == UpdatePolicy.RECREATE
        or lrp.mode == LrpDefinition.GLOBAL
        or any(each.written for each in lrp.needs.volumes)  # a directory has one writer
    )
    return max(update.max_unavailable, 1 if stops_first else 0)


def _version(row: DesiredLrp | ActualLrp | Cell) -> tuple[str, int]:
    match row:
        case ActualLrp():
            guid = row.instance_guid
        case DesiredLrp():
            guid = row.process_guid
        case _:
            guid = row.cell_id
    return guid, row.provenance.revision


def _name(row: ActualLrp) -> str:
    presence = ActualLrp.Presence.Name(row.presence)
    return f"{row.process_guid}/{row.index} ({presence}, on {row.cell_id})"
