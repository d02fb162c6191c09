"""Rules for the brain's commands on tasks: place, record a placement error, withdraw, and fail.

Each placement has an attempt ID, which is the revision of the command that made it. So an ID is
never reused, not even for another task with the same guid.
"""

from diegod.internal.v1 import command_pb2 as c
from diegod.models.errors import Reason
from diegod.models.timestamps import set_stamp
from diegod.raftbbs.core.decision import Decision, Refused, changed
from diegod.raftbbs.core.guards import placeable_cell, unsuitable_cell
from diegod.raftbbs.core.resources.host_grants import placed_if_granted
from diegod.raftbbs.core.tasks.rows import clear_placement, failed, repairable, shortened
from diegod.raftbbs.core.view import CommandContext, View
from diegod.v1.record_pb2 import PlacementObstacle, Task


def place(view: View, command: c.PlaceTask, context: CommandContext) -> Decision:
    task = repairable(view, command.task_guid, command.row_revision, "place_task")
    if isinstance(task, Refused):
        return task
    if refusal := _unplaceable(task, command.cell_id):
        return refusal
    if refusal := placeable_cell(view, command.cell_id, command.cell_incarnation):
        return refusal
    if refusal := unsuitable_cell(view, command.cell_id, task.needs, task.domain):
        return refusal
    task.placed_cell_id = command.cell_id
    task.attempt = context.revision
    set_stamp(task.placed_at, context.at_ns)
    task.placement_error = ""
    task.placement_obstacle = PlacementObstacle.NO_OBSTACLE
    return placed_if_granted(view, task)


def refuse(view: View, command: c.RefuseTask, context: CommandContext) -> Decision:
    task = repairable(view, command.task_guid, command.row_revision, "refuse_task")
    if isinstance(task, Refused):
        return task
    task.placement_error = shortened(command.placement_error)
    task.placement_obstacle = command.obstacle
    return changed(task)


def withdraw(view: View, command: c.WithdrawTask, context: CommandContext) -> Decision:
    task = repairable(view, command.task_guid, command.row_revision, "withdraw_task")
    if isinstance(task, Refused):
        return task
    return changed(task, left_cell_id=clear_placement(task))


def fail(view: View, command: c.FailTask, context: CommandContext) -> Decision:
    """Fail a task without a report from its cell, because it is overdue or its cell is gone."""
    task = repairable(view, command.task_guid, command.row_revision, "fail_task")
    if isinstance(task, Refused):
        return task
    return failed(
        context,
        task,
        command.failure,
        command.failure_reason,
        outcome_unknown=command.outcome_unknown,
    )


def _unplaceable(task: Task, cell_id: str) -> Refused | None:
    if task.placed_cell_id:
        return Refused(Reason.RESOURCE_CONFLICT, f"task {task.task_guid} is already placed")
    if task.needs.cell_id not in ("", cell_id):
        return Refused(
            Reason.RESOURCE_CONFLICT,
            f"task {task.task_guid} can only run on cell {task.needs.cell_id}",
        )
    return None
