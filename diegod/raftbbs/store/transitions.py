"""Builds one line of `diegod story` from a record: its state, its cell, and the reason.

These lines are stored and are part of the state hash, so their wording must not change
(`core.stored_text`).
"""

from google.protobuf.timestamp_pb2 import Timestamp

from diegod.raftbbs.core import stored_text
from diegod.raftbbs.core.decision import Row
from diegod.v1.record_pb2 import (
    ActualLrp,
    Cell,
    Change,
    DesiredLrp,
    Rollout,
    Task,
    TaskSchedule,
    Transition,
)

_TASK_STATES = {number: name for name, number in Task.State.items()}


def transition_of(row: Row, verb: Change.Verb.ValueType, at: Timestamp) -> Transition:
    """Return the story line for a record that was created, changed or removed at the time `at`."""
    source, line = row.provenance, Transition()  # setting fields is faster than passing keywords
    line.revision, line.verb, line.by, line.cause = source.revision, verb, source.by, source.cause
    line.at.CopyFrom(at)
    match row:
        case Task():
            _describe_task(row, line)
        case DesiredLrp():
            _describe_desired(row, line)
        case ActualLrp():
            _describe_actual(row, line)
        case Cell():
            _describe_cell(row, line)
        case TaskSchedule():
            _describe_schedule(row, line)
    return line


def _describe_task(task: Task, line: Transition) -> None:
    line.state = _TASK_STATES[task.state]
    line.cell_id = task.cell_id or task.placed_cell_id
    line.attempt = task.attempt
    if task.state == Task.PENDING:
        line.detail = task.placement_error or task.rejection_reason
    else:
        line.detail = task.failure_reason or _callback_error(task)


def _callback_error(task: Task) -> str:
    is_undelivered = task.HasField("callback") and not task.callback.delivered
    return task.callback.last_error if is_undelivered else ""


def _describe_desired(desired: DesiredLrp, line: Transition) -> None:
    if desired.removing:
        line.state = stored_text.LRP_REMOVING
    elif desired.stopped:
        line.state = stored_text.LRP_STOPPED
    else:
        line.state = Rollout.State.Name(desired.rollout.state)
    line.detail = stored_text.lrp_detail(desired.instances, desired.version, desired.rollout.reason)


def _describe_actual(row: ActualLrp, line: Transition) -> None:
    presence = "" if row.presence == ActualLrp.ORDINARY else ActualLrp.Presence.Name(row.presence)
    line.state = f"{ActualLrp.State.Name(row.state)} {presence}".rstrip()
    if row.finished:
        line.state = stored_text.INSTANCE_FINISHED
    line.cell_id = row.cell_id or row.placed_cell_id or row.last_cell_id
    line.instance_guid = row.instance_guid
    line.detail = _instance_detail(row)


def _instance_detail(row: ActualLrp) -> str:
    if row.state == ActualLrp.UNCLAIMED:
        return row.placement_error
    if row.state == ActualLrp.CRASHED:
        return row.crash_reason
    if row.stopping:
        return stored_text.INSTANCE_STOPPING
    return row.unhealthy_reason or row.unready_reason or row.health_reason


def _describe_cell(cell: Cell, line: Transition) -> None:
    words = [Cell.State.Name(cell.state)]
    if cell.HasField("drain"):
        words.append(stored_text.CELL_DRAINING)
    elif cell.cordoned:
        words.append(stored_text.CELL_CORDONED)
    line.state = " ".join(words)
    line.cell_id = cell.cell_id
    line.detail = stored_text.CELL_LOSS_ACCEPTED if cell.loss_accepted else cell.unhealthy_reason


def _describe_schedule(schedule: TaskSchedule, line: Transition) -> None:
    line.state = stored_text.SCHEDULE_PAUSED if schedule.paused else stored_text.SCHEDULE_ACTIVE
    was_skipped = schedule.HasField("last_skipped_slot") and (
        schedule.last_skipped_slot == schedule.last_slot
    )
    was_retried = schedule.HasField("last_retried_at") and schedule.last_retried_at == line.at
    has_task = was_retried or not was_skipped
    line.detail = schedule.last_task_guid if has_task else schedule.last_skip_reason
