"""A new version waits for its dependencies, and changes nothing until the brain releases it."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from diegod.internal.v1 import command_pb2 as c
from diegod.models.lifecycle.dependencies import WAITING_VERSIONS
from diegod.v1.definition_pb2 import Dependency, Routes, TcpRoute, UpdatePolicy
from diegod.v1.record_pb2 import Job, PlacementNeeds, Rollout
from tests.unit.raftbbs.core.lrp_scenario import Verb, Web
from tests.unit.raftbbs.core.replica_board import ReplicaBoard, a_task, an_lrp

ON_JOB = [Dependency(task="job", condition=Dependency.SUCCEEDED)]
ON_DB = [Dependency(lrp="db", condition=Dependency.HEALTHY)]


@pytest.fixture
def board(tmp_path: Path) -> Iterator[ReplicaBoard]:
    opened = ReplicaBoard.open(tmp_path)
    yield opened
    opened.environment.close()


@pytest.fixture
def web(board: ReplicaBoard) -> Web:
    """Version 1 is stable, and the task `job` is pending."""
    web = Web(board.with_brain(WAITING_VERSIONS).with_cell("c1"))
    assert not web.desire(b"v1")
    assert not web.brain("finish_rollout")
    done(web, desire_task=c.DesireTask(task=a_task("job"), definition=b"d"))
    return web


def done(web: Web, by: str = "user/ann", **command: Any) -> c.Outcome:
    outcome = web.board.say(by, **command)
    assert not outcome.reason, outcome.message
    return outcome


def complete_job(web: Web, *, failed: bool = False) -> None:
    revision = web.board.task("job").provenance.revision
    place = c.PlaceTask(task_guid="job", row_revision=revision, cell_id="c1", cell_incarnation=1)
    attempt = done(web, "brain/b1", place_task=place).task.attempt
    done(web, "cell/c1", start_task=c.StartTask(task_guid="job", attempt=attempt))
    result = c.CompleteTask(task_guid="job", attempt=attempt, failed=failed)
    done(web, "cell/c1", complete_task=result)


def record_job(web: Web) -> None:
    job = Job(name="migrate", task="job", digest="1")
    done(web, upsert_domain=c.UpsertDomain(domain="default", jobs=[job]))


def delete_job(web: Web) -> None:
    done(web, delete_task=c.DeleteTask(task_guid="job"))


def test_the_current_version_stays_until_the_job_has_succeeded(web: Web) -> None:
    before = web.row()
    new = {
        "needs": PlacementNeeds(cell_id="c9"),
        "routes": Routes(tcp=[TcpRoute(external_port=80, port=81)]),
        "update": UpdatePolicy(strategy=UpdatePolicy.RECREATE),
    }
    assert not web.desire(b"v2", instances=1, depends_on=ON_JOB, **new)
    waiting = web.row()
    staged = waiting.waiting.definition_revision
    waiting.ClearField("waiting")
    waiting.provenance.CopyFrom(before.provenance)
    assert waiting == before
    replacement = web.create()
    assert (replacement.definition_revision, replacement.needs) == (
        before.definition_revision,
        before.needs,
    )
    assert web.brain("release_version") == "ResourceConflict"

    web.board.later(3600)
    complete_job(web)
    assert not web.brain("release_version")
    row = web.row()
    assert (row.version, row.instances, web.definition()) == (2, 1, b"v2")
    assert (row.routes, row.update) == (new["routes"], new["update"])
    assert (row.rollout.state, row.HasField("waiting")) == (Rollout.ROLLING, False)
    assert row.rollout.began_at.seconds >= before.rollout.began_at.seconds + 3600
    assert row.rollout.way_back_revision == before.definition_revision
    assert (web.versions()[-1].by, web.definition(staged)) == ("user/ann", None)


def test_a_version_whose_job_has_succeeded_starts_at_once(web: Web) -> None:
    complete_job(web)
    assert not web.desire(b"v2", depends_on=ON_JOB)
    assert web.row().version == 2


@pytest.mark.parametrize("failed", [False, True])
def test_the_result_of_a_job_outlives_its_task(web: Web, failed: bool) -> None:
    record_job(web)
    assert not web.desire(b"v2", depends_on=ON_JOB)
    complete_job(web, failed=failed)
    delete_job(web)
    record_job(web)  # by a client that read the job before the deletion
    done(web, upsert_domain=c.UpsertDomain(domain="default"))
    assert bool(web.brain("release_version")) == failed


def test_a_deleted_task_of_an_earlier_version_blocks_nothing(web: Web) -> None:
    complete_job(web)
    assert not web.desire(b"v2", depends_on=ON_JOB)
    delete_job(web)
    assert not web.desire(b"v3", depends_on=ON_JOB)
    assert web.row().version == 3
    assert not web.desire(b"v4", depends_on=[Dependency(task="other")])
    assert web.row().version == 3


def test_a_waiting_version_is_replaced_only_by_a_different_version(web: Web) -> None:
    web.desire(b"v2", depends_on=ON_JOB)
    first = web.row()
    web.desire(b"v2", depends_on=ON_JOB)
    assert web.row() == first
    web.desire(b"v3", depends_on=ON_JOB)
    assert web.definition(web.row().waiting.definition_revision) == b"v3"
    assert web.definition(first.waiting.definition_revision) is None


@pytest.mark.parametrize("how", ["rollback", "apply"])
def test_reverting_to_the_current_version_discards_the_waiting_one(web: Web, how: str) -> None:
    web.desire(b"v2", depends_on=ON_JOB)
    staged = web.row().waiting.definition_revision
    assert not (web.control(Verb.ROLLBACK).reason if how == "rollback" else web.desire(b"v1"))
    row = web.row()
    assert (row.version, row.HasField("waiting"), web.definition(staged)) == (1, False, None)


def test_scaling_and_restarting_apply_to_the_current_version(web: Web) -> None:
    web.desire(b"v2", instances=5, depends_on=ON_JOB)
    assert not web.scale(3)
    assert not web.control(Verb.RESTART).reason
    assert (web.row().instances, web.row().version, web.definition()) == (3, 2, b"v1")
    complete_job(web)
    assert not web.brain("release_version")
    assert (web.row().instances, web.row().version, web.definition()) == (3, 3, b"v2")


def test_a_route_that_was_taken_meanwhile_stays_with_its_owner(web: Web) -> None:
    routes = Routes(tcp=[TcpRoute(external_port=80, port=81)])
    web.desire(b"v2", depends_on=ON_JOB, routes=routes)
    other = an_lrp("other")
    other.routes.CopyFrom(routes)
    done(web, desire_lrp=c.DesireLrp(desired_lrp=other, definition=b"o"))
    complete_job(web)
    assert not web.brain("release_version")
    assert not web.row().routes.tcp


def test_a_restart_can_wait_for_the_dependencies(web: Web) -> None:
    assert not web.desire(b"v1b", in_place_of=web.row().definition_revision, depends_on=ON_DB)
    restart = c.ControlLrp(process_guid="web", verb=Verb.RESTART, after_dependencies=True)
    assert done(web, control_lrp=restart).desired_lrp.version == 1
    done(web, desire_lrp=c.DesireLrp(desired_lrp=an_lrp("db", instances=0), definition=b"db"))
    assert not web.brain("release_version")
    assert (web.row().version, web.definition()) == (2, b"v1b")


def test_a_first_version_that_has_not_started_is_replaced_at_once(board: ReplicaBoard) -> None:
    web = Web(board.with_brain(WAITING_VERSIONS))
    web.desire(b"v1", depends_on=ON_JOB)
    web.create()
    web.desire(b"v2", depends_on=ON_JOB)
    assert (web.row().version, web.row().HasField("waiting")) == (2, False)


def test_no_version_waits_for_a_brain_that_would_never_release_it(board: ReplicaBoard) -> None:
    web = Web(board.with_brain())
    web.desire(b"v1")
    web.brain("finish_rollout")
    web.desire(b"v2", depends_on=ON_JOB)
    assert web.row().version == 2
