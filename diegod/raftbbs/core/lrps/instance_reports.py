"""Rules for a cell's reports about its instances: claimed, started, crashed, removed, rejected.

Crashes are counted here; convergence decides whether and when an instance restarts. An instance
that is stopping, EVACUATING or SUSPECT is removed as soon as it exits. An exit with status 0 is no
crash if the LRP's policy is FINISH (`models.lifecycle.instance_health`).
"""

from diegod.internal.v1 import command_pb2 as c
from diegod.models.databases.members import is_database_member
from diegod.models.errors import Reason
from diegod.models.lifecycle.crash_loops import LOOPING_FROM
from diegod.models.lifecycle.retirement import is_wanted
from diegod.models.timestamps import NS_PER_S, nanoseconds, set_stamp
from diegod.models.validation.defaults import value_of
from diegod.raftbbs.core import stored_text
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
from diegod.raftbbs.core.lrps.instance_rows import (
    held_by_caller,
    illegal,
    leave_cell,
    named,
    ordinary,
    recreate_unclaimed,
    shortened,
)
from diegod.raftbbs.core.view import CommandContext, View
from diegod.v1.definition_pb2 import CrashPolicy
from diegod.v1.record_pb2 import ActualLrp, Change, Listening, PlacementObstacle

#: An instance that crashes this soon has failed to start, whatever its update policy requires.
_PROVES_NOTHING_MS = 1000


def claim(view: View, command: c.ClaimInstance, context: CommandContext) -> Decision:
    row = view.actual_lrp(command.instance_guid)
    if row is None:
        return not_found("instance", command.instance_guid)
    if row.state == ActualLrp.CLAIMED and row.cell_id == context.caller_id:
        return Unchanged(row)
    if refusal := illegal(row, "claim_instance"):
        return refusal
    if row.placed_cell_id != context.caller_id:
        where = f"is placed on {row.placed_cell_id}" if row.placed_cell_id else "is not placed"
        return Refused(
            Reason.ACTUAL_LRP_CANNOT_BE_CLAIMED,
            f"this cell cannot claim instance {row.instance_guid}: it {where}",
        )
    cell = view.cell(context.caller_id)
    row.state = ActualLrp.CLAIMED
    row.cell_id = context.caller_id
    row.cell_incarnation = context.cell_incarnation
    row.zone = cell.zone if cell is not None else ""
    set_stamp(row.since, context.at_ns)
    return changed(row)


def report_address(view: View, command: c.ReportAddress, context: CommandContext) -> Decision:
    """Record the address of an instance that is not healthy yet, so that its peers can reach it.

    Also record why its checks fail.
    """
    row, refusal = held_by_caller(view, command.instance_guid, context)
    if row is None or refusal:
        return refusal or not_found("instance", command.instance_guid)
    if refusal := illegal(row, "report_address"):
        return refusal
    is_starting = row.state == ActualLrp.CLAIMED
    why = shortened(command.unready_reason) if is_starting else row.unready_reason
    if row.net_info == command.net_info and row.unready_reason == why:
        return Unchanged(row)
    row.unready_reason = why
    row.net_info.CopyFrom(command.net_info)
    return changed(row)


def start(view: View, command: c.StartInstance, context: CommandContext) -> Decision:
    row, refusal = held_by_caller(view, command.instance_guid, context)
    if row is None or refusal:
        return refusal or not_found("instance", command.instance_guid)
    if refusal := illegal(row, "start_instance") or _has_been_replaced(view, row):
        return refusal
    if row.stopping:
        command.routable = False
    if _is_unchanged(row, command):
        return Unchanged(row)
    if row.state != ActualLrp.RUNNING:
        row.state = ActualLrp.RUNNING
        set_stamp(row.since, context.at_ns)
    row.net_info.CopyFrom(command.net_info)
    is_new_primary = command.routable and not row.routable and is_database_member(row)
    if is_new_primary:
        row.ready_revision = context.revision
    row.routable = command.routable
    row.unhealthy_reason = shortened(command.unhealthy_reason)
    row.unready_reason = shortened(command.unready_reason)
    row.health, row.health_reason = command.health, shortened(command.health_reason)
    _store_listening(row, command.listening)
    return changed(row)


def _store_listening(row: ActualLrp, listening: Listening) -> None:
    if listening.ByteSize():
        row.listening.CopyFrom(listening)
    else:
        row.ClearField("listening")


def crash(view: View, command: c.CrashInstance, context: CommandContext) -> Decision:
    """Count a crash. Convergence decides whether and when the instance restarts."""
    row, refusal = held_by_caller(view, command.instance_guid, context)
    if row is None or refusal:
        return refusal or not_found("instance", command.instance_guid)
    if refusal := illegal(row, "crash_instance"):
        return refusal
    if _should_restart(view, row):
        return _crashed(view, row, stored_text.became_unhealthy(row.unhealthy_reason), context)
    on_success = _on_success(view, row) if command.succeeded else CrashPolicy.CRASH
    if on_success == CrashPolicy.FINISH and not row.stopping:
        return _finished(view, row, command.crash_reason, context)
    if row.stopping or row.presence != ActualLrp.ORDINARY:
        return removed(row)
    if command.host_shut_down:
        return recreate_unclaimed(view, row, context)
    is_failure = on_success == CrashPolicy.CRASH
    return _crashed(
        view, row, command.crash_reason, context, command.crash_summary, is_failure=is_failure
    )


def remove(view: View, command: c.RemoveInstance, context: CommandContext) -> Decision:
    row, refusal = held_by_caller(view, command.instance_guid, context)
    if row is None or refusal:
        return refusal or not_found("instance", command.instance_guid)
    if refusal := illegal(row, "remove_instance"):
        return refusal
    if _should_restart(view, row):
        return _crashed(view, row, stored_text.became_unhealthy(row.unhealthy_reason), context)
    return removed(row)


def reject(view: View, command: c.RejectInstance, context: CommandContext) -> Decision:
    """Reschedule an instance that its cell could not create, and that never ran.

    A rejection counts as a crash. Otherwise a definition that no cell can run would be retried
    forever.
    """
    row, refusal = held_by_caller(view, command.instance_guid, context)
    if row is None or refusal:
        return refusal or not_found("instance", command.instance_guid)
    if refusal := illegal(row, "reject_instance"):
        return refusal
    if row.stopping or row.presence != ActualLrp.ORDINARY:  # it has or will get a replacement
        return removed(row)
    if command.no_room:  # not the instance's fault
        row.placement_error = shortened(command.rejection_reason)
        row.placement_obstacle = PlacementObstacle.NO_ROOM
        return recreate_unclaimed(view, row, context)
    _record_crash(view, row, context)
    row.crash_count += 1
    row.crash_reason, row.crash_summary = shortened(command.rejection_reason), ""
    row.state = ActualLrp.CRASHED
    set_stamp(row.since, context.at_ns)
    return changed(row, left_cell_id=leave_cell(row))


def _on_success(view: View, row: ActualLrp) -> CrashPolicy.OnSuccess.ValueType:
    desired = view.desired_lrp(row.process_guid)
    if desired is None:
        return CrashPolicy.CRASH
    return desired.crash_policy.on_success


def _finished(view: View, row: ActualLrp, reason: str, context: CommandContext) -> Decision:
    """Mark an instance as finished.

    If it was being replaced, cancel the replacement unless a cell has claimed it.
    """
    cancelled: tuple[RowChange, ...] = ()
    other = ordinary(view, row.process_guid, row.index)
    if row.presence != ActualLrp.ORDINARY and other is not None:
        is_same_version = other.definition_revision == row.definition_revision
        if other.state != ActualLrp.UNCLAIMED or not is_same_version:
            return removed(row)
        cancelled = (RowChange(Change.REMOVED, other),)
    row.presence, row.makes_way_for, row.for_balance = ActualLrp.ORDINARY, "", False
    row.state, row.finished = ActualLrp.CRASHED, True
    row.crash_count, row.crash_reason, row.crash_summary = 0, shortened(reason), ""
    del row.crashed_on_cell_ids[:]
    set_stamp(row.since, context.at_ns)
    return Changed((*cancelled, *changed(row, left_cell_id=leave_cell(row)).changes))


def _crashed(
    view: View,
    row: ActualLrp,
    reason: str,
    context: CommandContext,
    summary: str = "",
    *,
    is_failure: bool = True,
) -> Decision:
    was_running = row.state == ActualLrp.RUNNING
    forgiven = was_running and _ran_long_enough(view, row, context)
    if is_failure and was_running and _passed_min_healthy(view, row, context):
        set_stamp(row.failed_at, context.at_ns)
    if is_failure:
        _record_crash(view, row, context)
    row.crash_count = 1 if forgiven else row.crash_count + 1
    row.crash_reason, row.crash_summary = shortened(reason), shortened(summary)
    row.state = ActualLrp.CRASHED
    row.stopping = False
    set_stamp(row.since, context.at_ns)
    return changed(row, left_cell_id=leave_cell(row))


def _record_crash(view: View, row: ActualLrp, context: CommandContext) -> None:
    if view.cluster_format() >= FORMAT_8:  # For 0.6 only: its members do not record this
        row.total_crashes += 1
        set_stamp(row.crashed_at.add(), context.at_ns)
        del row.crashed_at[:-LOOPING_FROM]


def _passed_min_healthy(view: View, row: ActualLrp, context: CommandContext) -> bool:
    desired = view.desired_lrp(row.process_guid)
    if desired is None:
        return False
    min_healthy_ms = max(value_of(desired.update, "min_healthy_ms"), _PROVES_NOTHING_MS)
    return context.at_ns - nanoseconds(row.since) >= min_healthy_ms * (NS_PER_S // 1000)


def _should_restart(view: View, row: ActualLrp) -> bool:
    """Whether an instance was stopped as unhealthy, and its version is still desired.

    Such a stop counts as a crash.
    """
    if not (row.stopping and row.unhealthy_reason) or row.presence != ActualLrp.ORDINARY:
        return False
    desired = view.desired_lrp(row.process_guid)
    if desired is None or not is_wanted(desired, row.index):
        return False
    return row.definition_revision == desired.definition_revision


def _has_been_replaced(view: View, row: ActualLrp) -> Refused | None:
    """Reject a suspect whose replacement is running. Its cell must then stop it."""
    if row.presence != ActualLrp.SUSPECT:
        return None
    other = ordinary(view, row.process_guid, row.index)
    if other is None or other.state != ActualLrp.RUNNING or other.stopping:
        return None
    return Refused(
        Reason.ACTUAL_LRP_CANNOT_BE_STARTED,
        f"{named(row)} was replaced by {other.instance_guid}, which is running",
    )


def _is_unchanged(row: ActualLrp, command: c.StartInstance) -> bool:
    return (
        row.state == ActualLrp.RUNNING
        and row.routable == command.routable
        and row.unhealthy_reason == shortened(command.unhealthy_reason)
        and row.unready_reason == shortened(command.unready_reason)
        and row.health == command.health
        and row.health_reason == shortened(command.health_reason)
        and row.listening == command.listening
        and row.net_info == command.net_info
    )


def _ran_long_enough(view: View, row: ActualLrp, context: CommandContext) -> bool:
    desired = view.desired_lrp(row.process_guid)
    policy = desired.crash_policy if desired is not None else CrashPolicy()
    reset_after_ms = value_of(policy, "reset_after_ms")
    return context.at_ns - nanoseconds(row.since) > reset_after_ms * (NS_PER_S // 1000)
