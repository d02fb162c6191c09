"""Decides whether a new version of an LRP must wait for its dependencies, and stores it if so.

A waiting version is stored next to the row's own definition and changes nothing else. So the
current version serves, restarts and moves as before, and no rollout is timed. Does not belong here:
starting the rollout once the dependencies are met (`desired.release`).
"""

from collections.abc import Iterable

from diegod.models.cluster.brain_lock import BRAIN_LOCK
from diegod.models.lifecycle.dependencies import (
    WAITING_VERSIONS,
    has_started,
    initial_dependencies,
    job_of,
    lrp_status,
    task_status,
)
from diegod.models.timestamps import nanoseconds, set_stamp
from diegod.raftbbs.core.decision import Changed, Decision, RowChange, Unchanged
from diegod.raftbbs.core.resources.scoped_names import lrp_in, task_in
from diegod.raftbbs.core.view import CommandContext, View
from diegod.v1.definition_pb2 import Dependency
from diegod.v1.record_pb2 import Change, DesiredLrp, Task


def postponed(
    view: View, old: DesiredLrp, new: DesiredLrp, definition: bytes, context: CommandContext
) -> Decision | None:
    """Return the decision that stores `new` as the waiting version, or None if it may start now."""
    if not new.depends_on or not _is_supported(view) or not _has_started(view, old):
        return None
    awaited = [each for each in new.depends_on if not _is_settled(view, old, each)]
    if not unmet(view, awaited, old.domain, context.at_ns):
        return None
    if _is_repeated(view, old, new, definition):
        return Unchanged(old)
    row = DesiredLrp()
    row.CopyFrom(old)
    row.ClearField("waiting")
    waiting = row.waiting
    waiting.definition_revision = context.revision
    waiting.desired.CopyFrom(new)
    waiting.depends_on.extend(awaited)
    set_stamp(waiting.since, context.at_ns)
    waiting.by, waiting.cause = context.by, context.cause
    return Changed((RowChange(Change.CHANGED, row, definition, is_waiting_definition=True),))


def unmet(
    view: View, dependencies: Iterable[Dependency], domain: str, since_ns: int
) -> list[Dependency]:
    """Return the dependencies that hold back a version which has waited since this time."""
    return [each for each in dependencies if not _is_met(view, each, domain, since_ns)]


def _is_supported(view: View) -> bool:
    """Whether the brain would release a waiting version."""
    # For 0.6 only: its leaders give the lock to an older brain, and its members check this.
    lock = view.lock(BRAIN_LOCK)
    if lock is None or not lock.owner.startswith("brain/"):
        return True
    return WAITING_VERSIONS in lock.brain.features


def _has_started(view: View, desired: DesiredLrp) -> bool:
    """Whether the LRP is past waiting for its initial dependencies.

    A first version that still waits serves nothing, so the next one replaces it at once.
    """
    return not initial_dependencies(desired) or has_started(view.instances(desired.process_guid))


def _is_settled(view: View, old: DesiredLrp, dependency: Dependency) -> bool:
    """Return whether a task can be ignored from now on, even if its record is or will be gone."""
    if dependency.lrp:
        return False
    task = _task(view, dependency, old.domain)
    job = job_of(view.domain(old.domain), dependency.task)
    if task is None and job is None:
        return dependency in old.depends_on and not initial_dependencies(
            old
        )  # it ran for an older version
    return task_status(dependency, task, job, old.domain).is_met


def _is_repeated(view: View, old: DesiredLrp, new: DesiredLrp, definition: bytes) -> bool:
    """Whether the request repeats the waiting version, so that nothing needs to be stored.

    The same version is stored again only to forget that a dependency was rolled back.
    """
    waiting = old.waiting
    if not old.HasField("waiting") or waiting.desired != new:
        return False
    if view.lrp_definition(old.process_guid, waiting.definition_revision) != definition:
        return False
    lrps = (_lrp(view, each, old.domain) for each in waiting.depends_on if each.lrp)
    return not any(
        each is not None
        and each.rollout.rolled_back
        and nanoseconds(each.rollout.began_at) > nanoseconds(waiting.since)
        for each in lrps
    )


def _is_met(view: View, dependency: Dependency, domain: str, since_ns: int) -> bool:
    if dependency.task:
        job = job_of(view.domain(domain), dependency.task)
        return task_status(dependency, _task(view, dependency, domain), job, domain).is_met
    desired = _lrp(view, dependency, domain)
    rows = view.instances(desired.process_guid) if desired is not None else ()
    return lrp_status(dependency, desired, rows, needs_latest=True, since_ns=since_ns).is_met


def _task(view: View, dependency: Dependency, domain: str) -> Task | None:
    return task_in(view, domain, dependency.task) or view.task(dependency.task)


def _lrp(view: View, dependency: Dependency, domain: str) -> DesiredLrp | None:
    return lrp_in(view, domain, dependency.lrp) or view.desired_lrp(dependency.lrp)
