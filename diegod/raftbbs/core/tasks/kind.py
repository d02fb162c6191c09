"""Declares the record kind of tasks."""

from typing import Any

from diegod.models.timestamps import stamp
from diegod.raftbbs.core import stored_text
from diegod.raftbbs.core.record_kind import BRAIN, CELL, USER, Carried, CommandRule, RecordKind
from diegod.raftbbs.core.tasks import arrays, callbacks, commands, placement, runs
from diegod.raftbbs.core.view import Opening, View
from diegod.v1.record_pb2 import PlacementObstacle, Task


def _task(view: View, command: Any) -> Task | None:
    return view.task(command.task_guid)


def _on_new_epoch(task: Task, opening: Opening, revision: int) -> Carried:
    """Fail an unfinished task: it may have run since, and a task runs at most once."""
    if task.state == Task.COMPLETED:
        return Carried.UNCHANGED
    task.since.CopyFrom(stamp(opening.at_ns))
    if task.state == Task.RESOLVING:
        task.state = Task.COMPLETED
        return Carried.CHANGED
    task.state = Task.COMPLETED
    task.failed = True
    task.failure = Task.CLUSTER_RESTORED
    task.failure_reason = stored_text.outcome_unknown(opening.cause)
    task.outcome_unknown = True
    task.container_address = ""
    task.placement_error = ""
    task.placement_obstacle = PlacementObstacle.NO_OBSTACLE
    task.completed_at.CopyFrom(stamp(opening.at_ns))
    return Carried.CHANGED


KIND = RecordKind(
    name="task",
    message=Task,
    key=lambda task: task.task_guid,
    key_fields=("task_guid", "cell_id", "task.task_guid", "task.domain"),
    watched=True,
    guid_fields=("task_guid",),
    indexed=True,
    on_new_epoch=_on_new_epoch,
    commands={
        # Retries need no stored outcome: they find an equal task, a later state or a tombstone.
        "desire_task": CommandRule(USER, commands.desire, deduplicated=False),
        "cancel_task": CommandRule(USER, commands.cancel, retry=_task, deduplicated=False),
        "resolve_task": CommandRule(USER, commands.resolve, retry=_task, deduplicated=False),
        "delete_task": CommandRule(USER, commands.delete, retry=_task, deduplicated=False),
        "place_task": CommandRule(BRAIN, placement.place, retry=_task),
        "refuse_task": CommandRule(BRAIN, placement.refuse, retry=_task),
        "withdraw_task": CommandRule(BRAIN, placement.withdraw, retry=_task),
        "fail_task": CommandRule(BRAIN, placement.fail, retry=_task),
        "claim_callback": CommandRule(BRAIN, callbacks.claim, retry=_task),
        "finish_callback": CommandRule(BRAIN, callbacks.finish, retry=_task),
        "reopen_task": CommandRule(BRAIN, callbacks.reopen, retry=_task),
        "expire_task": CommandRule(BRAIN, commands.expire, retry=_task),
        "extend_array": CommandRule(BRAIN, arrays.extend, retry=_task),
        "reconcile_array": CommandRule(BRAIN, arrays.reconcile, retry=_task),
        "start_task": CommandRule(CELL, runs.start, retry=_task),
        "reject_task": CommandRule(CELL, runs.reject, retry=_task),
        "complete_task": CommandRule(CELL, runs.complete, retry=_task),
    },
)
