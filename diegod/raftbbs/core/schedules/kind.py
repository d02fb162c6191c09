"""Declares the record kind of task schedules."""

from typing import Any

from diegod.models.timestamps import stamp
from diegod.raftbbs.core.record_kind import BRAIN, USER, Carried, CommandRule, RecordKind
from diegod.raftbbs.core.schedules import commands, slot_retries
from diegod.raftbbs.core.view import Opening, View
from diegod.v1.record_pb2 import TaskSchedule


def _schedule(view: View, command: Any) -> TaskSchedule | None:
    return view.task_schedule(command.name)


def _on_new_epoch(schedule: TaskSchedule, opening: Opening, revision: int) -> Carried:
    """Continue from now: it is unknown which slots were fired or retried since."""
    schedule.last_slot.CopyFrom(stamp(opening.at_ns))
    schedule.retries_left = 0
    return Carried.CHANGED


KIND = RecordKind(
    name="task_schedule",
    message=TaskSchedule,
    key=lambda schedule: schedule.name,
    key_fields=("name", "schedule.name", "schedule.domain"),
    watched=True,
    guid_fields=("name",),
    indexed=True,
    on_new_epoch=_on_new_epoch,
    commands={
        "desire_schedule": CommandRule(
            USER, commands.desire, retry=lambda view, command: _schedule(view, command.schedule)
        ),
        "control_schedule": CommandRule(USER, commands.control, retry=_schedule),
        "fire_schedule": CommandRule(BRAIN, commands.fire, retry=_schedule),
        "skip_slots": CommandRule(BRAIN, commands.skip, retry=_schedule),
        "retry_slot": CommandRule(BRAIN, slot_retries.retry, retry=_schedule),
    },
)
