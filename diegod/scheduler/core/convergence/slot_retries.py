"""Retries a failed run of a schedule after a delay.

A retry is decided from the BBS's records alone, and applies only if the schedule's record is
unchanged. `models.schedules.retries` selects the tasks to retry, and the BBS creates them.
"""

from diegod.internal.v1.command_pb2 import RetrySlot
from diegod.models.schedules.retries import next_retry_at, tasks_to_retry
from diegod.scheduler.core.convergence.repairs import RepairPlanner
from diegod.scheduler.core.decision import schedule_key
from diegod.v1.record_pb2 import TaskSchedule


def retry_if_due(planner: RepairPlanner, schedule: TaskSchedule, too_many: str) -> None:
    """Retry the schedule's failed run if the retry delay has passed.

    `too_many` is the reason why no other run may start now, or "". If it is set, the retry waits,
    and is checked again when a task of the schedule finishes.
    """
    tasks = [planner.snapshot.tasks.get(guid) for guid in schedule.last_task_guids]
    at, key = next_retry_at(schedule, tasks), schedule_key(schedule.name)
    if at is None or not planner.is_due(key, at) or too_many:
        return
    first, *others = tasks_to_retry(schedule, tasks)
    number, most = schedule.last_retry + 1, schedule.last_retry + schedule.retries_left
    more = f" and {len(others)} more" if others else ""
    reason = f"retry {number} of {most}, because task {first}{more} failed"
    action = RetrySlot(name=schedule.name, row_revision=schedule.provenance.revision)
    planner.decide(key, action, reason)
