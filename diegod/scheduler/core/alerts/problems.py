"""Detects crash loops, missing instances and failed schedule runs, for metrics and alerts.

The repairs are in `lrps` and `convergence.schedules`, and the notifications are in `alerting`.
"""

from collections.abc import Sequence
from enum import Enum

from diegod.models.schedules.hung_runs import hung_task, last_task_guids
from diegod.models.timestamps import seconds
from diegod.scheduler.core.snapshot import ClusterSnapshot
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import ActualLrp, DesiredLrp, Task, TaskSchedule

#: The number of consecutive crashes that counts as a crash loop.
LOOPING_FROM = 3
#: An instance that has run for this long since its last crash is no longer in a crash loop.
RECOVERED_AFTER_S = 300.0

_ENDED = (Task.COMPLETED, Task.RESOLVING)


def is_looping(row: ActualLrp, now: float) -> bool:
    """Return whether the instance is in a crash loop."""
    if row.crash_count < LOOPING_FROM:
        return False
    return row.state != ActualLrp.RUNNING or now - seconds(row.since) < RECOVERED_AFTER_S


def missing_instances(lrp: DesiredLrp, rows: int, running: int, *, has_ready: bool) -> int:
    """Return how many instances an LRP lacks.

    `rows` is the number of its instance records. A GLOBAL LRP needs all of those instances to run.
    Standbys count as running, but an LRP that has only standbys lacks one instance: its primary.
    """
    if lrp.stopped or lrp.removing:
        return 0
    wanted = rows if lrp.mode == LrpDefinition.GLOBAL else lrp.instances
    lacks_primary = lrp.update.allow_standbys and wanted > 0 and not has_ready
    return max(int(lacks_primary), wanted - running)


class LastRunOutcome(Enum):
    """The outcome of a schedule's latest run."""

    UNKNOWN = "unknown"  # it has not finished, or its tasks were deleted
    SUCCEEDED = "succeeded"
    FAILED = "failed"  # and will not be retried automatically


def last_run_outcome(
    snapshot: ClusterSnapshot, schedule: TaskSchedule
) -> tuple[LastRunOutcome, float]:
    """Return the outcome of the schedule's latest run, and the cluster's time when it finished."""
    tasks = _last_tasks(snapshot, schedule)
    if not tasks or any(task.state not in _ENDED for task in tasks):
        return LastRunOutcome.UNKNOWN, 0.0
    ended_at = max(seconds(task.completed_at) for task in tasks)
    if any(task.failed for task in tasks):
        return (
            LastRunOutcome.UNKNOWN if schedule.retries_left else LastRunOutcome.FAILED
        ), ended_at
    return LastRunOutcome.SUCCEEDED, ended_at


def why_failed(snapshot: ClusterSnapshot, schedule: TaskSchedule) -> str:
    reasons = (task.failure_reason for task in _last_tasks(snapshot, schedule) if task.failed)
    return next(reasons, "")


def hung_run(snapshot: ClusterSnapshot, schedule: TaskSchedule) -> Task | None:
    return hung_task(schedule, _last_tasks(snapshot, schedule))


def _last_tasks(snapshot: ClusterSnapshot, schedule: TaskSchedule) -> Sequence[Task]:
    return [snapshot.tasks[guid] for guid in last_task_guids(schedule) if guid in snapshot.tasks]
