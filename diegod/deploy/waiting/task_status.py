"""Describes a task's outcome. Pure."""

from diegod.status.workload_texts import has_own_status
from diegod.v1.record_pb2 import Task


def failure_line(task: Task) -> str:
    """Describe a task's outcome in one line, or return "" if its exit status is enough."""
    guid, reason = task.task_guid, task.failure_reason
    match task.failure:
        case Task.TIMED_OUT:
            return f"task {guid} timed out after {task.execution_timeout_ms / 1000:g} s"
        case Task.DRAINED:
            return f"task {guid} was stopped because cell {task.cell_id} was drained"
        case Task.CANCELLED:
            return f"task {guid} was cancelled"
        case Task.OUT_OF_MEMORY if task.needs.may_exceed_memory:
            return f"task {guid} {reason}"
        case Task.OUT_OF_MEMORY:
            limit = task.needs.resources.memory_mb
            return f"task {guid}: out of memory (limit {limit} MB). Raise the limit with -m"
    if task.outcome_unknown:
        where = f" on {task.cell_id} (attempt {task.attempt})" if task.cell_id else ""
        return f"task {guid}: outcome unknown: {reason}{where}. It will not be run again"
    if has_own_status(task) or not task.failed:
        return ""
    if task.exit_status_known:
        return f"task {guid} failed: {reason}"
    return f"task {guid} could not be run: {reason}"
