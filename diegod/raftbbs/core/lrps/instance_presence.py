"""Rules for an instance's presence (ORDINARY, EVACUATING or SUSPECT), and for retiring it.

An index has at most one ORDINARY instance. It can also have an EVACUATING one, which serves while
its replacement starts, and a SUSPECT one, whose cell is missing. A user's request to replace an
instance (`retire_index`) takes the same steps as the brain. Does not belong here: when the brain
sends each command (`scheduler.core`).
"""

from diegod.internal.v1 import command_pb2 as c
from diegod.models.errors import Reason
from diegod.models.lifecycle.retirement import may_finish_requests, pauses_requests, starts_first
from diegod.raftbbs.core.decision import (
    Changed,
    Decision,
    Refused,
    RowChange,
    Unchanged,
    changed,
    removed,
)
from diegod.raftbbs.core.formats import FORMAT_8
from diegod.raftbbs.core.guards import not_found
from diegod.raftbbs.core.lrps.desired import being_removed
from diegod.raftbbs.core.lrps.instance_rows import (
    is_on_present_cell,
    named,
    ordinary,
    recreate_unclaimed,
    repairable,
    retirement_rejection,
)
from diegod.raftbbs.core.view import CommandContext, View
from diegod.v1.record_pb2 import ActualLrp, Cell, Change


def suspect(view: View, command: c.SuspectInstance, context: CommandContext) -> Decision:
    """Mark an instance of a missing cell as SUSPECT. It stays routable until a replacement runs."""
    row, refusal = repairable(view, command.instance_guid, command.row_revision, "suspect_instance")
    if row is None or refusal:
        return refusal or not_found("instance", command.instance_guid)
    cell = view.cell(row.cell_id)
    if cell is not None and cell.state == Cell.PRESENT:
        return Refused(Reason.RESOURCE_CONFLICT, f"cell {row.cell_id} is present")
    if row.presence == ActualLrp.SUSPECT:
        return Unchanged(row)
    if refusal := _no_suspect(view, row):
        return refusal
    row.presence = ActualLrp.SUSPECT
    return changed(row)


def unsuspect(view: View, command: c.UnsuspectInstance, context: CommandContext) -> Decision:
    """Make an instance ORDINARY again when its cell returns, unless it has been replaced."""
    row, refusal = repairable(
        view, command.instance_guid, command.row_revision, "unsuspect_instance"
    )
    if row is None or refusal:
        return refusal or not_found("instance", command.instance_guid)
    if row.presence == ActualLrp.EVACUATING:
        return _of_presence(row, "unsuspect_instance")
    return _restore_ordinary(view, row)


def evacuate(view: View, command: c.EvacuateInstance, context: CommandContext) -> Decision:
    """Mark a running instance as EVACUATING.

    It serves while its replacement starts. Any earlier evacuating instance of the index is stopped.
    """
    row, refusal = repairable(
        view, command.instance_guid, command.row_revision, "evacuate_instance"
    )
    if row is None or refusal:
        return refusal or not_found("instance", command.instance_guid)
    row.makes_way_for = command.makes_way_for
    row.for_balance = command.for_balance
    return _evacuating(view, row)


def reinstate(view: View, command: c.ReinstateInstance, context: CommandContext) -> Decision:
    """Cancel the evacuation of an instance that has not been replaced."""
    row, refusal = repairable(
        view, command.instance_guid, command.row_revision, "reinstate_instance"
    )
    if row is None or refusal:
        return refusal or not_found("instance", command.instance_guid)
    if row.presence != ActualLrp.EVACUATING:
        return _of_presence(row, "reinstate_instance")
    if row.stopping:
        return _is_stopping(row)
    return _restore_ordinary(view, row)


def retire(view: View, command: c.RetireInstance, context: CommandContext) -> Decision:
    row, refusal = repairable(view, command.instance_guid, command.row_revision, "retire_instance")
    if row is None or refusal:
        return refusal or not_found("instance", command.instance_guid)
    desired = view.desired_lrp(row.process_guid)
    if refusal := retirement_rejection(view, row, desired, context):
        return refusal
    if not is_on_present_cell(view, row) or row.state == ActualLrp.CRASHED:
        return removed(row)
    return _stopping(view, row)


def retire_index(view: View, command: c.RetireIndex, context: CommandContext) -> Decision:
    """Replace an instance at a user's request. It keeps running until it is replaced."""
    desired = view.desired_lrp(command.process_guid)
    if desired is None:
        return not_found("LRP", command.process_guid)
    if refusal := being_removed(desired):
        return refusal
    row = ordinary(view, command.process_guid, command.index)
    if row is None:
        return not_found("instance", f"{command.process_guid}/{command.index}")
    if row.state in (ActualLrp.UNCLAIMED, ActualLrp.CRASHED):
        row.crash_count, row.crash_reason, row.crash_summary = 0, "", ""
        del row.crashed_at[:]
        return recreate_unclaimed(view, row, context)
    if not is_on_present_cell(view, row):
        return _cell_missing(row)
    if row.stopping:
        return Unchanged(row)
    if row.state == ActualLrp.RUNNING and starts_first(desired):
        return _evacuating(view, row)
    return _stopping(view, row)


def _evacuating(view: View, row: ActualLrp) -> Decision:
    if row.presence == ActualLrp.EVACUATING:
        return Unchanged(row)
    if not is_on_present_cell(view, row):
        return _cell_missing(row)
    if row.stopping:
        return _is_stopping(row)
    before = [
        _ended(view, other)
        for other in view.instances_at(row.process_guid, row.index)
        if other.presence == ActualLrp.EVACUATING and not other.stopping
    ]
    row.presence = ActualLrp.EVACUATING
    return Changed((*before, RowChange(Change.CHANGED, row)))


def _ended(view: View, row: ActualLrp) -> RowChange:
    if not is_on_present_cell(view, row):
        return RowChange(Change.REMOVED, row)
    _mark_stopping(view, row)
    return RowChange(Change.CHANGED, row)


def _stopping(view: View, row: ActualLrp) -> Decision:
    """Mark an instance as stopping.

    Proxies are notified immediately, and its cell gives them a moment to react.
    """
    if row.stopping:
        return Unchanged(row)
    _mark_stopping(view, row)
    return changed(row)


def _mark_stopping(view: View, row: ActualLrp) -> None:
    row.stopping = True
    row.routable = False
    desired = view.desired_lrp(row.process_guid)
    row.may_finish_requests = may_finish_requests(row, desired)
    if view.cluster_format() >= FORMAT_8:  # For 0.6 only: its members do not record this
        row.pauses_requests = pauses_requests(row, desired)


def _restore_ordinary(view: View, row: ActualLrp) -> Decision:
    if not is_on_present_cell(view, row):
        return _cell_missing(row)
    if ordinary(view, row.process_guid, row.index) is not None:
        return Refused(
            Reason.RESOURCE_CONFLICT,
            f"{row.process_guid}/{row.index} already has an ORDINARY instance",
        )
    row.presence = ActualLrp.ORDINARY
    row.makes_way_for, row.for_balance = "", False
    return changed(row)


def _no_suspect(view: View, row: ActualLrp) -> Refused | None:
    """Reject an instance that cannot become SUSPECT.

    An index has at most one suspect: of two lost instances, the one that served first is retained.
    """
    if row.presence == ActualLrp.EVACUATING:
        return _of_presence(row, "suspect_instance")
    for other in view.instances_at(row.process_guid, row.index):
        if other.presence == ActualLrp.SUSPECT:
            return Refused(
                Reason.RESOURCE_CONFLICT,
                f"{row.process_guid}/{row.index} already has a SUSPECT instance: "
                f"{other.instance_guid}",
            )
    return None


def _of_presence(row: ActualLrp, command: str) -> Refused:
    presence = ActualLrp.Presence.Name(row.presence)
    return Refused(
        Reason.INVALID_STATE_TRANSITION, f"{named(row)} is {presence}: {command} is not allowed"
    )


def _is_stopping(row: ActualLrp) -> Refused:
    return Refused(Reason.RESOURCE_CONFLICT, f"{named(row)} is being stopped")


def _cell_missing(row: ActualLrp) -> Refused:
    return Refused(Reason.CELL_MISSING, f"cell {row.cell_id} is missing")
