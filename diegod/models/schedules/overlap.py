"""Decides whether a schedule's unfinished runs prevent another run."""

from collections.abc import Sequence

from diegod.v1.record_pb2 import Task, TaskSchedule


def overlap_obstacle(schedule: TaskSchedule, unfinished: Sequence[Task]) -> str:
    """Return why these tasks of the schedule prevent another run, or "" if they do not."""
    runs = set(map(_run_of, unfinished))
    allowed = schedule.max_running if schedule.allow_overlap else 1
    if not allowed or len(runs) < allowed:
        return ""
    if allowed == 1:
        return f"task {unfinished[0].task_guid} from an earlier run has not finished"
    return f"{len(runs)} earlier runs have not finished, which is the concurrency limit"


def _run_of(task: Task) -> int | str:
    """Return the task's slot, or the ID of its dispatch. The steps of a run share it."""
    if task.HasField("slot"):
        return task.slot.seconds
    return task.task_guid.removeprefix(f"{task.schedule_name}-dispatched-").partition("-")[0]
