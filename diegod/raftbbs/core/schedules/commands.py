"""Rules for schedules, which create tasks at the times (slots) of a cron expression.

The brain determines when a slot is due, in the schedule's time zone. These rules ensure that each
slot is handled once. The command that creates a slot's task also advances the schedule, and names
the revision that the brain saw, so two brains cannot both create it.
"""

from diegod.internal.v1 import command_pb2 as c
from diegod.models.errors import Reason
from diegod.models.limits import SCHEDULE_NAME_BYTES_MAX
from diegod.models.timestamps import NS_PER_S, nanoseconds, set_stamp, stamp
from diegod.raftbbs.core.apps.records import find_app
from diegod.raftbbs.core.decision import (
    Changed,
    Decision,
    Refused,
    RowChange,
    Unchanged,
    changed,
    removed,
)
from diegod.raftbbs.core.guards import not_found, stale_row
from diegod.raftbbs.core.schedules.slot_tasks import slot_guid, step_guids, taken, tasks_of_slot
from diegod.raftbbs.core.tasks.rows import shortened
from diegod.raftbbs.core.view import CommandContext, View
from diegod.v1.record_pb2 import Change, TaskSchedule
from diegod.v1.task_pb2 import ControlScheduleRequest as Control

#: The end of the year 9999. Later times cannot be formatted.
_SLOT_NS_MAX = 253_402_300_799 * NS_PER_S
#: The fields that survive an update of a schedule, apart from timestamps and lists.
_HISTORY = (
    *("paused", "last_task_guid", "fired", "skipped", "missed", "last_skip_reason"),
    *("last_retry", "last_slot_blocked"),
)


def desire(view: View, command: c.DesireSchedule, context: CommandContext) -> Decision:
    name = command.schedule.name
    old = view.task_schedule(name)
    if refusal := _unexpected(old, name, command.expected_revision) or _reject_long_name(name):
        return refusal
    if old is not None and old.app:
        why = f"schedule {name} belongs to app {old.app}. Change it with `diegod app schedule`"
        return Refused(Reason.RESOURCE_CONFLICT, why)
    if old is not None and _is_same(view, command):
        return Unchanged(old)
    if old is not None and old.domain != command.schedule.domain:
        return Refused(
            Reason.INVALID_REQUEST,
            f"{old.name} is in domain {old.domain}; the domain of a schedule cannot be changed",
        )
    return stored(old, command, context)


def stored(old: TaskSchedule | None, command: c.DesireSchedule, context: CommandContext) -> Changed:
    """Create the command's schedule, or replace `old` with it."""
    new = TaskSchedule()
    new.CopyFrom(command.schedule)
    if old is None:
        set_stamp(new.created_at, context.at_ns)
    else:
        _keep_history(new, old, context)
    verb = Change.CREATED if old is None else Change.CHANGED
    change = RowChange(verb, new, command.definition, task_definition=command.task_definition)
    return Changed((change,))


def control(view: View, command: c.ControlSchedule, context: CommandContext) -> Decision:
    schedule = view.task_schedule(command.name)
    if schedule is None:
        return not_found("schedule", command.name)
    if command.verb == Control.REMOVE:
        return removed(schedule)
    if command.verb not in (Control.PAUSE, Control.RESUME):
        return Refused(Reason.INVALID_REQUEST, "verb: must be one of PAUSE, RESUME, REMOVE")
    if schedule.paused == (command.verb == Control.PAUSE) and not schedule.paused_with_app:
        return Unchanged(schedule)
    set_paused(schedule, command.verb == Control.PAUSE, context)
    return changed(schedule)


def set_paused(schedule: TaskSchedule, paused: bool, context: CommandContext) -> None:
    """Pause or resume a schedule.

    A pause cancels the retries, and the slots in it do not count as missed.
    """
    schedule.paused, schedule.paused_with_app, schedule.retries_left = paused, False, 0
    if not paused:
        _move_to(schedule, max(context.at_ns, _last_slot_ns(schedule)))


def fire(view: View, command: c.FireSchedule, context: CommandContext) -> Decision:
    """Create a slot's tasks, and advance the schedule.

    If a task's name is in use, the slot is recorded as skipped.
    """
    schedule = _due(view, command.name, command.row_revision, command.slot_ns)
    if isinstance(schedule, Refused):
        return schedule
    app = find_app(view, schedule.domain, schedule.app) if schedule.app else None
    if app is not None and (app.removing or app.current_release != command.app_release):
        why = f"schedule {schedule.name}: the task is not that of its app's current release"
        return Refused(Reason.RESOURCE_CONFLICT, why)
    _move_to(schedule, command.slot_ns)
    guids = step_guids(schedule, slot_guid(schedule.name, command.slot_ns))
    why = (schedule.app and command.app_problem) or taken(view, guids.values(), context)
    schedule.last_slot_blocked = bool(why)
    if why:
        note_skip(schedule, command.slot_ns, why)
        schedule.skipped += 1
        return changed(schedule)
    tasks = tasks_of_slot(view, schedule, guids, command.slot_ns, context, of_app=command.app_task)
    schedule.last_task_guid = [*guids.values()][-1]
    schedule.last_task_guids[:] = guids.values()
    schedule.retries_left, schedule.last_retry = schedule.retries, 0
    schedule.fired += 1
    return Changed((*tasks, RowChange(Change.CHANGED, schedule)))


def skip(view: View, command: c.SkipSlots, context: CommandContext) -> Decision:
    schedule = _due(view, command.name, command.row_revision, command.slot_ns)
    if isinstance(schedule, Refused):
        return schedule
    _move_to(schedule, command.slot_ns)
    note_skip(schedule, command.slot_ns, command.reason)
    if command.missed:
        schedule.missed += command.count
    else:
        schedule.skipped += command.count
    return changed(schedule)


def ticking(view: View, name: str, seen: int) -> TaskSchedule | Refused:
    """Return the schedule if it is unchanged since the brain read it, and its cron is active."""
    schedule = view.task_schedule(name)
    if schedule is None:
        return not_found("schedule", name)
    if refusal := stale_row("schedule", name, seen, schedule.provenance.revision):
        return refusal
    if schedule.paused or not schedule.cron:
        why = "is paused" if schedule.paused else "has no cron expression"
        return Refused(Reason.INVALID_STATE_TRANSITION, f"schedule {name} {why}")
    return schedule


def _due(view: View, name: str, seen: int, slot_ns: int) -> TaskSchedule | Refused:
    """Return the schedule like `ticking`, unless this slot was already handled."""
    schedule = ticking(view, name, seen)
    if isinstance(schedule, Refused):
        return schedule
    if not _last_slot_ns(schedule) < slot_ns <= _SLOT_NS_MAX:
        return Refused(
            Reason.INVALID_STATE_TRANSITION, f"schedule {name}: that slot was already handled"
        )
    return schedule


def _last_slot_ns(schedule: TaskSchedule) -> int:
    """Return the time up to which all slots are handled.

    It is at least the schedule's creation time.
    """
    return max(nanoseconds(schedule.last_slot), nanoseconds(schedule.created_at))


def _move_to(schedule: TaskSchedule, slot_ns: int) -> None:
    schedule.last_slot.CopyFrom(stamp(slot_ns))


def note_skip(schedule: TaskSchedule, slot_ns: int, reason: str) -> None:
    schedule.last_skip_reason = shortened(reason)
    schedule.last_skipped_slot.CopyFrom(stamp(slot_ns))


def _keep_history(new: TaskSchedule, old: TaskSchedule, context: CommandContext) -> None:
    """Retain a schedule's history across an update.

    A new cron expression or time zone applies from now on.
    """
    for name in _HISTORY:
        setattr(new, name, getattr(old, name))
    new.last_task_guids[:] = old.last_task_guids
    for name in ("created_at", "last_slot", "last_skipped_slot", "last_retried_at"):
        if old.HasField(name):  # type: ignore[arg-type]
            getattr(new, name).CopyFrom(getattr(old, name))
    if (new.cron, new.time_zone) != (old.cron, old.time_zone):
        _move_to(new, max(context.at_ns, _last_slot_ns(old)))
    elif [each.task_guid for each in new.steps] == [each.task_guid for each in old.steps]:
        new.retries_left = max(0, min(old.retries_left, new.retries - old.last_retry))


def _is_same(view: View, command: c.DesireSchedule) -> bool:
    name = command.schedule.name
    return (
        view.schedule_definition(name) == command.definition
        and view.schedule_task_definition(name) == command.task_definition
    )


def _unexpected(row: TaskSchedule | None, name: str, expected: int) -> Refused | None:
    is_now = row.provenance.revision if row is not None else 0
    if expected in (0, is_now):
        return None
    return Refused(
        Reason.RESOURCE_CONFLICT,
        f"schedule {name} was changed by another request: it is at revision {is_now}, not "
        f"{expected}",
    )


def _reject_long_name(name: str) -> Refused | None:
    if len(name.encode()) <= SCHEDULE_NAME_BYTES_MAX:
        return None
    return Refused(
        Reason.INVALID_REQUEST,
        f"name: must be at most {SCHEDULE_NAME_BYTES_MAX} bytes long, because the names of the "
        "schedule's tasks start with it",
    )
