"""Decides whether one dependency is met. The BBS, the brain and the CLI all use these rules.

The BBS state machine depends on `DependencyStatus.is_met`, so a change to its result needs a new
cluster format. The state machine never stores the text in `DependencyStatus.detail`.
"""

from collections.abc import Collection, Iterable
from enum import Enum, auto
from typing import NamedTuple

from diegod.models.lifecycle.autoscaling import instances_after_desire
from diegod.models.lifecycle.instance_health import has_crashed, passes_status_check
from diegod.models.lifecycle.restart import fails_update
from diegod.models.lifecycle.standbys import are_all_standbys, is_ready_or_standby
from diegod.models.network.workload_names import name_of
from diegod.models.timestamps import nanoseconds
from diegod.v1.definition_pb2 import Dependency, LrpDefinition
from diegod.v1.record_pb2 import ActualLrp, DesiredLrp, Domain, Job, Rollout, Task

#: The feature of a brain that releases waiting versions.
WAITING_VERSIONS = "waiting-versions"


class DependencyState(Enum):
    MET = auto()
    PENDING = auto()  # it is in progress
    ABSENT = auto()  # it does not exist, or is stopped
    FAILED = auto()  # an LRP may still recover, but a task does not


class DependencyStatus(NamedTuple):
    state: DependencyState
    detail: str = ""  # such as "1 of 2 healthy"

    @property
    def is_met(self) -> bool:
        return self.state is DependencyState.MET


_MET = DependencyStatus(DependencyState.MET)
_MISSING = DependencyStatus(DependencyState.ABSENT, "it does not exist")


def initial_dependencies(desired: DesiredLrp) -> Collection[Dependency]:
    """Return the dependencies that an LRP's instances must wait for.

    Instances wait only until the LRP has had a stable version. A later version instead waits in
    `DesiredLrp.waiting`, before any of its instances is created.
    """
    rollout = desired.rollout
    has_been_up = rollout.state == Rollout.DONE or rollout.stable_definition_revision
    return () if has_been_up else desired.depends_on


def has_started(rows: Iterable[ActualLrp]) -> bool:
    """Return whether a cell has claimed any of an LRP's instances."""
    return any(row.state != ActualLrp.UNCLAIMED or row.crash_count for row in rows)


def latest_instances(desired: DesiredLrp) -> int:
    """Return the instance count of the LRP's newest version, which may not have started yet."""
    if desired.HasField("waiting"):
        return instances_after_desire(desired, desired.waiting.desired)
    return desired.instances


def job_of(domain: Domain | None, task_name: str) -> Job | None:
    """Return the domain's job (a deployment's task) whose latest run has this name."""
    jobs = domain.jobs if domain is not None else ()
    return next((job for job in jobs if job.task == task_name), None)


def has_completed(task: Task) -> bool:
    return task.state in (Task.COMPLETED, Task.RESOLVING)


def task_status(
    dependency: Dependency, task: Task | None, job: Job | None, domain: str
) -> DependencyStatus:
    """Return the status of a dependency on a task.

    If the task was deleted, `job` may still have its result. `domain` is the domain of the waiting
    workload.
    """
    if task is None:
        return _MET if job is not None and job.succeeded else _unless_optional(dependency, _MISSING)
    if dependency.condition == Dependency.STARTED and task.HasField("started_at"):
        return _MET
    if not has_completed(task):
        return DependencyStatus(DependencyState.PENDING, f"it is {Task.State.Name(task.state)}")
    if not task.failed or dependency.condition == Dependency.COMPLETED:
        return _MET
    return _unless_optional(dependency, _failed(f"it failed{failure_suffix(task, domain)}"))


def failure_suffix(task: Task, domain: str) -> str:
    """Return the task's failure reason as a suffix for a message that is shown in `domain`.

    The reason may quote a URL or an image, so other domains see only the name of the task's domain.
    """
    return f": {task.failure_reason}" if task.domain == domain else f" in domain {task.domain}"


def lrp_status(
    dependency: Dependency,
    desired: DesiredLrp | None,
    rows: Collection[ActualLrp],
    *,
    needs_latest: bool,
    since_ns: int | None = None,
) -> DependencyStatus:
    """Return the status of a dependency on an LRP.

    With `needs_latest`, only instances of the LRP's latest version satisfy the dependency. An
    update that was rolled back after `since_ns` fails the dependency.
    """
    if desired is None:
        return _unless_optional(dependency, _MISSING)
    if desired.removing or desired.stopped:
        detail = "it is being removed" if desired.removing else "it is stopped"
        return _unless_optional(dependency, DependencyStatus(DependencyState.ABSENT, detail))
    if needs_latest and desired.HasField("waiting"):
        return DependencyStatus(DependencyState.PENDING, "its new version is waiting")
    rollout = desired.rollout
    if since_ns is not None and rollout.rolled_back and nanoseconds(rollout.began_at) > since_ns:
        return _unless_optional(dependency, _failed("its update failed and was rolled back"))
    return _unless_optional(
        dependency, _status_from_instances(dependency, desired, rows, needs_latest)
    )


def satisfies(row: ActualLrp, dependency: Dependency, desired: DesiredLrp) -> bool:
    """Return whether this instance is in the state that the dependency waits for."""
    if row.presence != ActualLrp.ORDINARY or row.stopping:
        return False
    if row.finished:
        return True
    if dependency.condition == Dependency.STARTED:
        has_address = row.state == ActualLrp.CLAIMED and row.HasField("net_info")
        return row.state == ActualLrp.RUNNING or has_address or row.crash_count > 0
    is_available = row.state == ActualLrp.RUNNING and is_ready_or_standby(row, desired)
    return is_available and passes_status_check(row)


def needs_latest(task: Task, domain: Domain | None) -> bool:
    """Return whether a task waits for the latest version of the LRPs that it depends on.

    Only a job (a task that is part of a deployment) waits for the latest version. Other tasks, such
    as backups, accept any version.
    """
    return job_of(domain, name_of(task)) is not None


def _status_from_instances(
    dependency: Dependency, desired: DesiredLrp, rows: Collection[ActualLrp], needs_latest: bool
) -> DependencyStatus:
    ordinary = [row for row in rows if row.presence == ActualLrp.ORDINARY and not row.stopping]
    is_global = desired.mode == LrpDefinition.GLOBAL
    wanted = max(len(ordinary), 1) if is_global else desired.instances
    if needs_latest:
        latest = desired.definition_revision
        ordinary = [row for row in ordinary if row.definition_revision == latest]
    up = [row for row in ordinary if satisfies(row, dependency, desired)]
    needs_health = dependency.condition != Dependency.STARTED
    if len(up) < wanted:
        if failure := _failure(desired, ordinary):
            return _failed(failure)
        state = "healthy" if needs_health else "started"
        return DependencyStatus(DependencyState.PENDING, f"{len(up)} of {wanted} {state}")
    if needs_health and wanted and are_all_standbys(row for row in up if not row.finished):
        return DependencyStatus(DependencyState.PENDING, "all its instances are standbys")
    return _MET


def _failure(desired: DesiredLrp, rows: Collection[ActualLrp]) -> str:
    if any(row.health == ActualLrp.UNHEALTHY for row in rows):
        return "it is unhealthy"
    if any(has_crashed(row) and fails_update(desired, row.crash_count) for row in rows):
        return "it crashes repeatedly"
    if desired.rollout.state == Rollout.PAUSED and desired.rollout.reason:
        return "its rollout failed"
    return ""


def _failed(detail: str) -> DependencyStatus:
    return DependencyStatus(DependencyState.FAILED, detail)


def _unless_optional(dependency: Dependency, status: DependencyStatus) -> DependencyStatus:
    """Treat an optional dependency as met unless it is still in progress."""
    return _MET if dependency.optional and status.state is not DependencyState.PENDING else status
