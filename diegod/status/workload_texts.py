"""Describes tasks and instances in a few words. Pure."""

from diegod.models.arrays.outcomes import summary_text
from diegod.models.hints.printable import one_line
from diegod.models.lifecycle.instance_health import EXITED, health_label
from diegod.models.network.published_ports import port_text
from diegod.v1.definition_pb2 import TaskDefinition
from diegod.v1.record_pb2 import ActualLrp, PlacementObstacle, Task


def has_own_status(task: Task) -> bool:
    """Whether the process's exit status fully describes the task's outcome.

    A task can fail although its process exits with 0: if it is cancelled, or lacks its result file.
    """
    return task.exit_status_known and not (task.failed and task.exit_status == 0)


def task_result(task: Task) -> str:
    """Describe a task's outcome, or why it has not started."""
    if task.HasField("array"):
        return summary_text(task.array)
    if task.state == Task.PENDING:
        return task.placement_error or task.rejection_reason
    if task.state not in (Task.COMPLETED, Task.RESOLVING):
        return ""
    if task.outcome_unknown:
        return f"outcome unknown: {task.failure_reason}"
    if has_own_status(task):
        why = ", out of memory" if task.failure == Task.OUT_OF_MEMORY else ""
        return f"exit status {task.exit_status}{why}"
    return f"failed: {task.failure_reason}" if task.failed else "succeeded"


def instances_text(count: int) -> str:
    return f"{count} instance{'' if count == 1 else 's'}"


def instance_ref(instance: ActualLrp) -> str:
    return f"{instance.process_guid}/{instance.index}"


def instance_state(instance: ActualLrp) -> str:
    """Format a state: `RUNNING`, `RUNNING (healthy)`, `RUNNING, SUSPECT` or `EXITED (0)`."""
    state = EXITED.upper() if instance.finished else ActualLrp.State.Name(instance.state)
    if health := health_label(instance):
        state += f" ({health})"
    if instance.presence == ActualLrp.ORDINARY:
        return state
    return f"{state}, {ActualLrp.Presence.Name(instance.presence)}"


def port_mappings(instance: ActualLrp) -> str:
    """Format the cell's port mappings, such as `61003→8080`."""
    mapped = [f"{port.host_port}→{port.container_port}" for port in instance.net_info.ports]
    published = instance.needs.published_ports if instance.HasField("net_info") else ()
    return " ".join([*mapped, *(port_text(each, "→") for each in published)])


def instances_in_order(rows: list[ActualLrp]) -> list[ActualLrp]:
    return sorted(rows, key=lambda row: (row.process_guid, row.index, row.presence))


_DOCKERS = "docker.io/library/"


def short_name(name: str) -> str:
    """Remove Docker's default prefix from an image name."""
    return name.removeprefix(_DOCKERS)


def size_hint(row: ActualLrp | Task) -> str:
    """Return a sentence to append to a placement error, if the cells are full."""
    if row.placement_obstacle != PlacementObstacle.NO_ROOM:
        return ""
    return f". It reserves {row.needs.resources.memory_mb} MB of memory (-m)"


def failure_text(task: Task, definition: TaskDefinition) -> str:
    """Describe a failed task. The caller supplies the subject, such as "the build"."""
    match task.failure:
        case Task.TIMED_OUT:
            return f"timed out after {task.execution_timeout_ms / 1000:g} s"
        case Task.OUT_OF_MEMORY if limit_mb := definition.container.memory_limit_mb:
            return f"ran out of memory (limit {limit_mb} MB, or what cell {task.cell_id} had free)"
        case Task.OUT_OF_MEMORY:
            return f"ran out of memory (limit {task.needs.resources.memory_mb} MB)"
        case Task.CANCELLED:
            return "was cancelled"
        case Task.CELL_LOST:
            return f"was running on cell {task.cell_id}, which was lost"
        case Task.PROGRAM if has_own_status(task) and task.exit_status:
            return f"failed with exit status {task.exit_status}"
    return f"failed: {one_line(task.failure_reason)}"
