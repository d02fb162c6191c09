"""Finds the tasks that wait for a cell, the schedules that fail, and the failed releases."""

import shlex
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence

from diegod.models.cluster.alarms import DEPLOYMENT_KIND
from diegod.models.definitions.volume_locations import RESTIC_ROOTFS
from diegod.models.lifecycle.apps import app_key
from diegod.models.timestamps import seconds
from diegod.status.problems.facts import CRITICAL, WARNING, Candidate, ProblemFacts, alert
from diegod.status.problems.subjects import app_subject
from diegod.v1.app_pb2 import Release
from diegod.v1.problem_pb2 import AlertId, ClusterProblem
from diegod.v1.record_pb2 import NO_ROOM, OVER_QUOTA, WAITS_FOR_DEPENDENCY, Task, TaskSchedule

SCHEDULE_FAILED, SCHEDULE_HUNG = "schedule_failed", "schedule_hung"
RELEASE_FAILED = "release_failed"
_FAILED_ALERT = "DiegodScheduleFailed"
#: A queue of tasks is normal while the cells are busy.
_QUEUE_S, _UNPLACEABLE_S = 900.0, 15.0


def job_problems(facts: ProblemFacts) -> Iterator[Candidate]:
    yield from map(_of_tasks, _waiting(facts.pending_tasks))
    for schedule in facts.schedules:
        yield from _of_schedule(schedule, facts)
    deployments = {each.about for _, each in facts.alarms if each.kind == DEPLOYMENT_KIND}
    for each in (x for x in facts.last_releases if x.state == Release.FAILED):
        if f"{app_key(each.domain, each.app)} {each.commit.id[:7]}" not in deployments:
            yield _of_release(each)


def unknown_outcomes(facts: ProblemFacts) -> Iterator[AlertId]:
    """A schedule has not recovered merely because its next run has started."""
    for each in facts.schedules:
        if each.last_outcome == TaskSchedule.UNFINISHED or each.HasField("next_retry_at"):
            yield AlertId(name=_FAILED_ALERT, about=each.name)


def _warning(kind: str, subject: str, domain: str, cause: str, *command: str) -> ClusterProblem:
    return ClusterProblem(
        source="workload",
        kind=kind,
        severity=WARNING,
        subject=subject,
        about=subject.partition("/")[2],
        domain=domain,
        cause=cause,
        fix="find the cause",
        command=shlex.join(("diegod", *command)),
    )


def _waiting(pending: Sequence[Task]) -> Iterable[list[Task]]:
    """Group the tasks that wait for a cell by their domains and obstacles.

    The brain records the obstacle only for the first tasks with the same needs.
    """
    unplaced = [each for each in pending if not each.placed_cell_id]
    groups, queues = defaultdict[tuple[str, int], list[Task]](list), {}
    for task in (x for x in unplaced if x.placement_obstacle > WAITS_FOR_DEPENDENCY):
        queue = queues[_needs(task)] = groups[task.domain, task.placement_obstacle]
        queue.append(task)
    for task in (x for x in unplaced if queues and not x.placement_obstacle):
        queues.get(_needs(task), []).append(task)
    return groups.values()


def _needs(task: Task) -> tuple[str, bytes]:
    return task.domain, task.needs.SerializeToString(deterministic=True)


def _of_tasks(tasks: Sequence[Task]) -> Candidate:
    """The subject is the oldest task whose obstacle is recorded."""
    first = min(tasks, key=lambda x: (not x.placement_obstacle, seconds(x.created_at), x.task_guid))
    guid, domain, obstacle = first.task_guid, first.domain, first.placement_obstacle
    who = f"task {guid} waits" if len(tasks) == 1 else f"{len(tasks)} tasks in {domain} wait"
    cause = f"{who} for a cell: {first.placement_error}"
    problem = _warning("tasks_waiting", f"task/{guid}", domain, cause, "explain", f"task:{guid}")
    problem.count = len(tasks)
    if obstacle == OVER_QUOTA:
        problem.kind, problem.subject = "quota_reached", f"domain/{domain}"
        problem.about, problem.command = domain, shlex.join(("diegod", "domain", "show", domain))
    elif obstacle != NO_ROOM:
        problem.alerts.extend(alert("DiegodWorkWaits", domain))
    grace_s = {NO_ROOM: _QUEUE_S, OVER_QUOTA: 0.0}.get(obstacle, _UNPLACEABLE_S)
    return Candidate(problem, grace_s, _QUEUE_S, seconds(first.since))


def _of_schedule(schedule: TaskSchedule, facts: ProblemFacts) -> Iterator[Candidate]:
    """A volume's backup schedule is critical if the volume's last two backups have failed."""
    name, last, mounts = schedule.name, schedule.last_task_guid, schedule.task.needs.volumes
    is_backup = schedule.task.needs.rootfs_provider == RESTIC_ROOTFS and len(mounts) > 0
    runs = [x for x in facts.backup_tasks if x.needs.volumes[:1] == mounts[:1]] if is_backup else []
    runs = sorted(runs, key=lambda each: seconds(each.completed_at))[-2:]
    is_unprotected = bool(runs) and all(each.failed for each in runs)
    has_failed = schedule.last_outcome == TaskSchedule.FAILED
    has_failed &= not schedule.HasField("next_retry_at")
    if (has_failed or is_unprotected) and not schedule.paused:
        kind, alert_name, since = SCHEDULE_FAILED, _FAILED_ALERT, seconds(schedule.last_slot)
        why = runs[-1].failure_reason if is_unprotected else schedule.last_failure
        cause = f"schedule {name} has failed: {why}"
    elif name in facts.status.hung_schedules:
        kind, alert_name, since = SCHEDULE_HUNG, "DiegodScheduleHung", 0.0
        cause = f"schedule {name} skips its runs, because task {last} does not finish"
    else:
        return
    command = "task", "schedule", "show", name
    problem = _warning(kind, f"schedule/{name}", schedule.domain, cause, *command)
    problem.alerts.extend(alert(alert_name, name))
    if is_backup:
        problem.affected.append(f"volume/{mounts[0].volume}")
        problem.risks_data = True
        problem.severity = CRITICAL if is_unprotected or kind == SCHEDULE_HUNG else WARNING
    yield Candidate(problem, since=since)


def _of_release(release: Release) -> Candidate:
    app, domain = release.app, release.domain
    cause = f"app {app}: release {release.number} failed: {release.failure_reason}"
    command = "app", "logs", app, "-d", domain
    problem = _warning(RELEASE_FAILED, app_subject(domain, app), domain, cause, *command)
    problem.about += f" {release.number}"
    return Candidate(problem, since=seconds(release.created_at))
