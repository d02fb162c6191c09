"""Helpers for the rules of actual LRPs: create a row, take it off its cell, check a command.

Each placement has its own instance guid. An instance that permanently leaves its cell gets a new
one, and reports about the old guid are rejected.
"""

from diegod.models.definitions.volume_locations import is_quiescing
from diegod.models.errors import Reason
from diegod.models.lifecycle import actual_lrp_lifecycle, retirement
from diegod.models.timestamps import stamp
from diegod.raftbbs.core.decision import Changed, Refused, removed, renewed
from diegod.raftbbs.core.guards import not_found, on_another_cell, stale_row
from diegod.raftbbs.core.view import CommandContext, View
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import ActualLrp, Cell, DesiredLrp

_STATE_NAME = ActualLrp.State.Name
_REASON_BYTES_MAX = 1024
_CRASH_CELLS_MAX = 5
#: The rejection that a cell receives if the instance's state does not allow its command.
_CANNOT = {
    "claim_instance": Reason.ACTUAL_LRP_CANNOT_BE_CLAIMED,
    "start_instance": Reason.ACTUAL_LRP_CANNOT_BE_STARTED,
    "crash_instance": Reason.ACTUAL_LRP_CANNOT_BE_CRASHED,
    "remove_instance": Reason.ACTUAL_LRP_CANNOT_BE_REMOVED,
    "unclaim_instance": Reason.ACTUAL_LRP_CANNOT_BE_UNCLAIMED,
}


def instance_guid(revision: int) -> str:
    """Derive a guid from the revision, so that it is never reused.

    It is short because users read it.
    """
    return f"i{revision:x}"


def unclaimed(
    desired: DesiredLrp, index: int, context: CommandContext, cell_id: str = ""
) -> ActualLrp:
    """Create an instance of the current definition.

    `cell_id` is the target cell for a GLOBAL LRP.
    """
    row = ActualLrp(
        process_guid=desired.process_guid,
        index=index,
        domain=desired.domain,
        instance_guid=instance_guid(context.revision),
        state=ActualLrp.UNCLAIMED,
        definition_revision=desired.definition_revision,
        since=stamp(context.at_ns),
    )
    row.needs.CopyFrom(desired.needs)
    if cell_id:
        row.needs.cell_id = cell_id
    return row


def recreate_unclaimed(view: View, old: ActualLrp, context: CommandContext) -> Changed:
    """Recreate an instance with a new guid and the current definition.

    Its index and crash history are retained.
    """
    desired = view.desired_lrp(old.process_guid)
    if desired is None or desired.removing:
        return removed(old)
    cell_id = old.needs.cell_id if desired.mode == LrpDefinition.GLOBAL else ""
    new = unclaimed(desired, old.index, context, cell_id)
    new.crash_count = old.crash_count
    new.crash_reason, new.crash_summary = old.crash_reason, old.crash_summary
    if new.definition_revision == old.definition_revision:
        new.crashed_at.extend(old.crashed_at)
        new.total_crashes = old.total_crashes
    new.placement_error = old.placement_error
    new.placement_obstacle = old.placement_obstacle
    if old.crash_count:
        new.crashed_on_cell_ids.extend(_crash_cells(old))
    return renewed(old, new)


def _crash_cells(old: ActualLrp) -> list[str]:
    """Return the cells of the instance's consecutive crashes.

    The crash count resets after a long run.
    """
    cell_ids = list(old.crashed_on_cell_ids)
    if old.state == ActualLrp.CRASHED and old.last_cell_id:
        cell_ids.append(old.last_cell_id)
    return cell_ids[-min(old.crash_count, _CRASH_CELLS_MAX) :]


def ordinary(view: View, process_guid: str, index: int) -> ActualLrp | None:
    for row in view.instances_at(process_guid, index):
        if row.presence == ActualLrp.ORDINARY:
            return row
    return None


def repairable(
    view: View, guid: str, seen: int, command: str
) -> tuple[ActualLrp | None, Refused | None]:
    """Return the row that a repair targets, and a rejection if the repair is not allowed."""
    row = view.actual_lrp(guid)
    if row is None:
        return None, not_found("instance", guid)
    stale = stale_row("instance", guid, seen, row.provenance.revision)
    return row, stale or illegal(row, command)


def held_by_caller(
    view: View, guid: str, context: CommandContext
) -> tuple[ActualLrp | None, Refused | None]:
    """Return the row if it belongs to the calling cell."""
    row = view.actual_lrp(guid)
    if row is None:
        return None, not_found("instance", guid)
    if context.caller_id in (row.cell_id, row.placed_cell_id):
        return row, None
    return row, on_another_cell(f"instance {guid}", row.cell_id)


def illegal(row: ActualLrp, command: str) -> Refused | None:
    if actual_lrp_lifecycle.allows(row.state, command):
        return None
    return Refused(
        _CANNOT.get(command, Reason.INVALID_STATE_TRANSITION),
        f"{named(row)} is {_STATE_NAME(row.state)}: {command} is not allowed",
    )


def named(row: ActualLrp) -> str:
    return f"instance {row.instance_guid} ({row.process_guid}/{row.index})"


def is_on_present_cell(view: View, row: ActualLrp) -> bool:
    cell = view.cell(row.cell_id) if row.cell_id else None
    return cell is not None and cell.state == Cell.PRESENT


def leave_cell(row: ActualLrp) -> str:
    """Remove the instance from its cell, and return that cell's ID."""
    cell_id = row.cell_id or row.placed_cell_id
    row.last_cell_id = cell_id
    row.routable = False
    row.unhealthy_reason = row.unready_reason = ""
    row.health, row.health_reason = ActualLrp.UNCHECKED, ""
    row.ClearField("listening")
    row.may_finish_requests = row.pauses_requests = False
    row.placed_cell_id = ""
    row.cell_id = ""
    row.cell_incarnation = 0
    row.zone = ""
    row.ClearField("placed_at")
    row.ClearField("net_info")
    return cell_id


def shortened(reason: str) -> str:
    return reason.encode()[:_REASON_BYTES_MAX].decode(errors="ignore")


def retirement_rejection(
    view: View, row: ActualLrp, desired: DesiredLrp | None, context: CommandContext
) -> Refused | None:
    """Return a rejection if the instance may not be stopped yet (`models.lifecycle.retirement`)."""
    if row.needs.volumes and is_quiescing(row.needs, row.index, view.volume):
        return None
    of_index = view.instances_at(row.process_guid, row.index)
    found = retirement.may_stop(row, desired, of_index, view.cell, context.at_ns)
    if found.granted:
        return None
    return Refused(Reason.RESOURCE_CONFLICT, f"{named(row)} cannot be stopped yet: {found.why}")
