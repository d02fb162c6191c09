"""Detects deviations from the desired state in the rows, for metrics and alerts.

Does not belong here: repairs (`lrps`, `convergence.schedules`), and notifications (`alerting`).
"""

from collections.abc import Sequence
from enum import Enum

from diegod.models.timestamps import seconds
from diegod.scheduler.core.snapshot import ClusterSnapshot
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import ActualLrp, DesiredLrp, Task, TaskSchedule

#: An instance that has crashed so often in a row goes on doing so …
LOOPING_FROM = 3
#: … unless it has run for so long since.
RECOVERED_AFTER_S = 300.0

_ENDED = (Task.COMPLETED, Task.RESOLVING)


def is_looping(row: ActualLrp, now: float) -> bool:
    """Whether an instance crashes again and again."""
    if row.crash_count < LOOPING_FROM:
        return False
    return row.state != ActualLrp.RUNNING or now - seconds(row.since) < RECOVERED_AFTER_S


def missing_instances(lrp: DesiredLrp, rows: int, running: int, *, has_ready: bool) -> int:
    """Return how many instances an LRP lacks. A GLOBAL LRP needs one for each of its rows.

    Standbys count as running, but an LRP that has only standbys lacks its primary.
    """
    if lrp.stopped or lrp.removing:
        return 0
    wanted = rows if lrp.mode == LrpDefinition.GLOBAL else lrp.instances
    lacks_primary = lrp.update.allow_standbys and wanted > 0 and not has_ready
    return max(int(lacks_primary), wanted - running)


class LastWork(Enum):
    """What became of the work that a schedule made last."""

    UNKNOWN = "unknown"  # it has not ended, or its tasks are gone
    SUCCEEDED = "succeeded"
    FAILED = "failed"  # and is not made again by itself


def last_work(snapshot: ClusterSnapshot, schedule: TaskSchedule) -> tuple[LastWork, float]:
    """And when it ended, in replicated time."""
    tasks = _last_tasks(snapshot, schedule)
    if not tasks or any(task.state not in _ENDED for task in tasks):
        return LastWork.UNKNOWN, 0.0
    ended_at = max(seconds(task.completed_at) for task in tasks)
    if any(task.failed for task in tasks):
        return (LastWork.UNKNOWN if schedule.retries_left else LastWork.FAILED), ended_at
    return LastWork.SUCCEEDED, ended_at


def why_failed(snapshot: ClusterSnapshot, schedule: TaskSchedule) -> str:
    reasons = (task.failure_reason for task in _last_tasks(snapshot, schedule) if task.failed)
    return next(reasons, "")


def _last_tasks(snapshot: ClusterSnapshot, schedule: TaskSchedule) -> Sequence[Task]:
    guids = schedule.last_task_guids or [schedule.last_task_guid]
    return [snapshot.tasks[guid] for guid in guids if guid in snapshot.tasks]
