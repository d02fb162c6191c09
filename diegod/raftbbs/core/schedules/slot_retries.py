"""The rule for retrying a schedule's last slot, which creates new tasks for the failed ones.

A task that has run never runs again. The command counts the retry on the schedule revision that the
brain saw, so two brains cannot both create it. The brain decides when a retry is due.
"""

from diegod.internal.v1 import command_pb2 as c
from diegod.models.errors import Reason
from diegod.models.schedules.retries import tasks_to_retry
from diegod.models.timestamps import nanoseconds, set_stamp
from diegod.raftbbs.core.decision import Changed, Decision, Refused, RowChange, changed
from diegod.raftbbs.core.schedules.commands import note_skip, ticking
from diegod.raftbbs.core.schedules.slot_tasks import slot_guid, step_guids, taken, tasks_of_slot
from diegod.raftbbs.core.view import CommandContext, View
from diegod.v1.record_pb2 import Change


def retry(view: View, command: c.RetrySlot, context: CommandContext) -> Decision:
    schedule = ticking(view, command.name, command.row_revision)
    if isinstance(schedule, Refused):
        return schedule
    before = [view.task(guid) for guid in schedule.last_task_guids]
    failed = tasks_to_retry(schedule, before)
    if not failed:
        why = f"schedule {schedule.name}: its last slot is not eligible for a retry"
        return Refused(Reason.INVALID_STATE_TRANSITION, why)
    slot_ns = next(nanoseconds(task.slot) for task in before if task is not None)
    schedule.retries_left -= 1
    schedule.last_retry += 1
    named = step_guids(schedule, slot_guid(schedule.name, slot_ns, schedule.last_retry))
    guids = {
        step: new if old in failed else old
        for (step, new), old in zip(named.items(), schedule.last_task_guids, strict=True)
    }
    made = [guid for guid in guids.values() if guid not in schedule.last_task_guids]
    if why := taken(view, made, context):
        note_skip(schedule, slot_ns, why)
        return changed(schedule)
    tasks = [*tasks_of_slot(view, schedule, guids, slot_ns, context, made)]
    set_stamp(schedule.last_retried_at, context.at_ns)
    schedule.last_task_guid = made[-1]
    schedule.last_task_guids[:] = guids.values()
    return Changed((*tasks, RowChange(Change.CHANGED, schedule)))
