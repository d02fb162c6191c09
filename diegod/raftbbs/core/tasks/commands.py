"""Rules for creating, cancelling, resolving, deleting and expiring tasks.

Placement is in `placement`, reports from cells are in `runs`, and completion callbacks are in
`callbacks`. The guid of a deleted task stays reserved for a day, so that a late cell or client
cannot mistake another task for it.
"""

from google.protobuf.message import DecodeError

from diegod.internal.v1 import command_pb2 as c
from diegod.models.errors import Reason
from diegod.models.lifecycle import callbacks
from diegod.models.timestamps import set_stamp
from diegod.models.validation.former_defaults import with_current_defaults
from diegod.raftbbs.core import stored_text
from diegod.raftbbs.core.apps.membership import app_being_removed
from diegod.raftbbs.core.decision import Changed, Decision, Refused, Unchanged, created, removed
from diegod.raftbbs.core.guards import not_found
from diegod.raftbbs.core.resources.jobs import retained_success
from diegod.raftbbs.core.resources.owners import reserved_guid
from diegod.raftbbs.core.resources.scoped_names import check_task_name
from diegod.raftbbs.core.tasks import arrays
from diegod.raftbbs.core.tasks.array_names import check_array_names
from diegod.raftbbs.core.tasks.rows import GUID_KEPT_NS, changed_to, failed, illegal, repairable
from diegod.raftbbs.core.view import CommandContext, View
from diegod.v1.definition_pb2 import TaskDefinition
from diegod.v1.record_pb2 import Task


def desire(view: View, command: c.DesireTask, context: CommandContext) -> Decision:
    old = view.task(command.task.task_guid)
    if old is not None:
        stored = view.task_definition(old.task_guid)
        if stored == command.definition or _equals_ignoring_defaults(stored, command):
            return Unchanged(old)
        return Refused(
            Reason.RESOURCE_EXISTS,
            f"task {old.task_guid} already exists with a different definition",
        )
    refusal = kept_guid(view, command.task.task_guid, context)
    refusal = refusal or reserved_guid(view, command.task, context)
    refusal = refusal or check_task_name(view, command.task)
    refusal = refusal or check_array_names(view, command.task, context.at_ns)
    refusal = refusal or app_being_removed(view, command.task)
    return refusal or created(pending(command.task, context), command.definition)


def _equals_ignoring_defaults(stored: bytes | None, command: c.DesireTask) -> bool:
    """Whether the definitions differ only in the defaults that an earlier release filled in."""
    if stored is None:
        return False
    try:
        asked = TaskDefinition.FromString(command.definition)
        now = with_current_defaults(TaskDefinition.FromString(stored), asked)
    except DecodeError:
        return False
    return now.SerializeToString(deterministic=True) == command.definition


def pending(made_at_admission: Task, context: CommandContext) -> Task:
    """Return the row of a new task."""
    task = Task()
    task.CopyFrom(made_at_admission)
    task.state = Task.PENDING
    set_stamp(task.created_at, context.at_ns)
    set_stamp(task.since, context.at_ns)
    return task


def guid_reservation(view: View, task_guid: str, context: CommandContext) -> tuple[int, int] | None:
    """Return how long ago a task was deleted and how long its guid stays reserved, in nanoseconds.

    Return None if the guid is not reserved.
    """
    free_at_ns = view.tombstone(task_guid)
    if free_at_ns is None or free_at_ns <= context.at_ns:
        return None
    return context.at_ns - (free_at_ns - GUID_KEPT_NS), free_at_ns - context.at_ns


def kept_guid(view: View, task_guid: str, context: CommandContext) -> Refused | None:
    """Reject the guid of a recently deleted task."""
    reservation = guid_reservation(view, task_guid, context)
    if reservation is None:
        return None
    ago, left = map(stored_text.duration, reservation)
    return Refused(
        Reason.RESOURCE_EXISTS,
        f"task {task_guid} was deleted {ago} ago, and its guid cannot be reused for another "
        f"{left}. Choose a different guid",
    )


def cancel(view: View, command: c.CancelTask, context: CommandContext) -> Decision:
    task = view.task(command.task_guid)
    if task is None:
        return not_found("task", command.task_guid)
    if task.state in (Task.COMPLETED, Task.RESOLVING):
        return Unchanged(task)
    # A running task may already have had its effects. It will stop, but its result is unknown.
    cancelled = failed(context, task, Task.CANCELLED, stored_text.TASK_CANCELLED)
    return arrays.cancel_elements(view, task, context) if task.HasField("array") else cancelled


def resolve(view: View, command: c.ResolveTask, context: CommandContext) -> Decision:
    """Give one caller exclusive ownership of a completed task. That caller must delete it."""
    task = view.task(command.task_guid)
    if task is None:
        return not_found("task", command.task_guid)
    return illegal(task, "resolve_task") or changed_to(task, Task.RESOLVING, context)


def delete(view: View, command: c.DeleteTask, context: CommandContext) -> Decision:
    task = view.task(command.task_guid)
    if task is None:
        return not_found("task", command.task_guid)
    return illegal(task, "delete_task") or _gone(view, task, context)


def expire(view: View, command: c.ExpireTask, context: CommandContext) -> Decision:
    task = repairable(view, command.task_guid, command.row_revision, "expire_task")
    if isinstance(task, Refused):
        return task
    if callbacks.holds_record(task):
        return Refused(
            Reason.INVALID_STATE_TRANSITION,
            f"task {task.task_guid}: the completion callback to {task.callback.url} is "
            "still pending",
        )
    return _gone(view, task, context)


def _gone(view: View, task: Task, context: CommandContext) -> Changed:
    if task.HasField("array"):
        return arrays.delete_elements(view, task, context)
    free_at_ns = context.at_ns + GUID_KEPT_NS
    return Changed((*retained_success(view, task), *removed(task, free_at_ns).changes))
