"""Rules for a cell's commands on tasks. They guarantee that a task starts at most once.

Each command names an attempt, and is rejected unless that is the current attempt on that cell.
"""

from diegod.internal.v1 import command_pb2 as c
from diegod.models import limits
from diegod.models.timestamps import set_stamp
from diegod.models.validation.network_node_rules import is_ipv4_address
from diegod.raftbbs.core import stored_text
from diegod.raftbbs.core.decision import Decision, Refused, Unchanged, changed
from diegod.raftbbs.core.guards import not_found
from diegod.raftbbs.core.resources.imported_images import built_by
from diegod.raftbbs.core.tasks.arrays import stopped_array
from diegod.raftbbs.core.tasks.rows import (
    clear_placement,
    completed,
    enter,
    failed,
    held_by_caller,
    illegal,
    shortened,
    wrong_attempt,
)
from diegod.raftbbs.core.view import CommandContext, View
from diegod.v1.record_pb2 import PlacementObstacle, Task


def start(view: View, command: c.StartTask, context: CommandContext) -> Decision:
    """Grant a start: a PENDING task that is placed on this cell becomes RUNNING.

    The attempt must match. A retry by the same cell for the same attempt is granted again. The
    cell's own record of the first grant then decides whether it starts anything.
    """
    task = view.task(command.task_guid)
    if task is None:
        return not_found("task", command.task_guid)
    if task.attempt != command.attempt:
        return wrong_attempt(task, command.attempt)
    if task.state == Task.RUNNING and task.cell_id == context.caller_id:
        return Unchanged(task)
    if refusal := illegal(task, "start_task") or stopped_array(view, task):
        return refusal
    if task.placed_cell_id != context.caller_id:
        return wrong_attempt(task, command.attempt)
    enter(task, Task.RUNNING, context)
    task.cell_id = context.caller_id
    task.cell_incarnation = context.cell_incarnation
    task.fencing_token = context.revision
    set_stamp(task.started_at, context.at_ns)
    if is_ipv4_address(command.container_address):
        task.container_address = command.container_address
    return changed(task)


def reject(view: View, command: c.RejectTask, context: CommandContext) -> Decision:
    """Allow a task to be placed again.

    Its cell guarantees that this attempt has not started and never will.
    """
    task = held_by_caller(view, command.task_guid, command.attempt, context)
    if isinstance(task, Refused):
        return task
    if refusal := illegal(task, "reject_task"):
        return refusal
    if command.no_room:  # not the task's fault
        task.placement_error = shortened(command.rejection_reason)
        task.placement_obstacle = PlacementObstacle.NO_ROOM
    else:
        task.rejection_count += 1
        task.rejection_reason = shortened(command.rejection_reason)
        if task.rejection_count >= task.max_placement_attempts:
            reason = stored_text.task_not_started(task.rejection_count, task.rejection_reason)
            return failed(context, task, Task.REJECTED, reason)
    enter(task, Task.PENDING, context)
    task.cell_id = ""
    task.cell_incarnation = 0
    task.fencing_token = 0
    task.container_address = ""
    task.ClearField("started_at")
    return changed(task, left_cell_id=clear_placement(task))


def complete(view: View, command: c.CompleteTask, context: CommandContext) -> Decision:
    task = held_by_caller(view, command.task_guid, command.attempt, context)
    if isinstance(task, Refused):
        return task
    if task.state in (Task.COMPLETED, Task.RESOLVING):
        return Unchanged(task)  # the first result is final
    if refusal := illegal(task, "complete_task"):
        return refusal
    task.exit_status_known = command.exit_status_known
    task.exit_status = command.exit_status
    task.result = shortened(command.result, limits.RESULT_BYTES_MAX)
    if not (command.failed or command.outcome_unknown):
        if image := built_by(view, task, command, context):
            task.built_image = command.built_image
            return completed(context, task)._replace(records=(image,))
        return completed(context, task)
    return failed(
        context,
        task,
        _failure(command),
        command.failure_reason,
        outcome_unknown=command.outcome_unknown,
    )


def _failure(command: c.CompleteTask) -> Task.Failure.ValueType:
    """Return the kind of failure, with a default for agents that do not report one."""
    if command.failure != Task.NONE:
        return command.failure
    return Task.AGENT_LOST_IT if command.outcome_unknown else Task.PROGRAM
