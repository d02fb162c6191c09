"""When a dependency on a task or an LRP is met."""

from typing import Any

import pytest
from google.protobuf.timestamp_pb2 import Timestamp

from diegod.models.lifecycle.dependencies import DependencyState, lrp_status, task_status
from diegod.v1.definition_pb2 import Dependency
from diegod.v1.record_pb2 import ActualLrp, DesiredLrp, Job, NetInfo, Rollout, Task, WaitingVersion

MET, PENDING, ABSENT, FAILED = DependencyState
STARTED, HEALTHY = Dependency.STARTED, Dependency.HEALTHY
DB = DesiredLrp(instances=1, definition_revision=2)
UP: dict[str, Any] = {"state": ActualLrp.RUNNING, "routable": True}


def state(
    desired: DesiredLrp, row: dict[str, Any], *, latest: bool = True, **dependency: Any
) -> DependencyState:
    rows = [ActualLrp(**{"definition_revision": 2, **row})]
    needed = Dependency(lrp="db", **dependency)
    return lrp_status(needed, desired, rows, needs_latest=latest, since_ns=10**10).state


@pytest.mark.parametrize(
    ("row", "started", "healthy"),
    [
        ({"state": ActualLrp.UNCLAIMED}, PENDING, PENDING),
        ({"state": ActualLrp.CLAIMED}, PENDING, PENDING),
        ({"state": ActualLrp.CLAIMED, "net_info": NetInfo(address="a")}, MET, PENDING),
        ({**UP, "health": ActualLrp.STARTING}, MET, PENDING),
        ({**UP, "health": ActualLrp.UNHEALTHY}, MET, FAILED),
        ({**UP, "health": ActualLrp.HEALTHY}, MET, MET),
        (UP, MET, MET),
        ({**UP, "definition_revision": 1}, PENDING, PENDING),
        ({"state": ActualLrp.CRASHED, "finished": True}, MET, MET),
        ({"state": ActualLrp.CRASHED, "crash_count": 1}, MET, PENDING),
        ({"state": ActualLrp.CRASHED, "crash_count": 50}, MET, FAILED),
    ],
)
def test_lrp_dependency_state_follows_its_instance_and_condition(
    row: dict[str, Any], started: DependencyState, healthy: DependencyState
) -> None:
    assert state(DB, row, condition=STARTED) == started
    assert state(DB, row, condition=HEALTHY) == healthy
    assert state(DB, row, optional=True) == (PENDING if healthy == PENDING else MET)


def test_dependency_waits_for_the_latest_version_only_with_needs_latest() -> None:
    waiting = DesiredLrp(instances=1, definition_revision=2, waiting=WaitingVersion(by="ann"))
    assert (state(waiting, UP), state(waiting, UP, latest=False)) == (PENDING, MET)
    assert state(DB, {**UP, "definition_revision": 1}, latest=False) == MET


@pytest.mark.parametrize(("at_s", "expected"), [(9, MET), (11, FAILED)])
def test_rollback_fails_a_dependency_only_if_it_began_during_the_wait(
    at_s: int, expected: DependencyState
) -> None:
    rollout = Rollout(rolled_back=True, began_at=Timestamp(seconds=at_s))
    assert state(DesiredLrp(instances=1, definition_revision=2, rollout=rollout), UP) == expected


@pytest.mark.parametrize(
    ("task", "job", "started", "succeeded"),
    [
        (None, None, ABSENT, ABSENT),
        (None, Job(), ABSENT, ABSENT),
        (None, Job(succeeded=True), MET, MET),
        (Task(state=Task.PENDING), Job(succeeded=True), PENDING, PENDING),
        (Task(state=Task.RUNNING, started_at=Timestamp(seconds=1)), None, MET, PENDING),
        (Task(state=Task.COMPLETED, failed=True), None, FAILED, FAILED),
        (Task(state=Task.COMPLETED), None, MET, MET),
    ],
)
def test_task_dependency_state_follows_the_task_and_condition(
    task: Task | None, job: Job | None, started: DependencyState, succeeded: DependencyState
) -> None:
    def state_with(**dependency: Any) -> DependencyState:
        return task_status(Dependency(task="t", **dependency), task, job, "").state

    assert (state_with(condition=STARTED), state_with()) == (started, succeeded)
    assert state_with(optional=True) == (PENDING if succeeded == PENDING else MET)
