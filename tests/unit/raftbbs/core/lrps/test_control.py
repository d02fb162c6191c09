"""User commands that control an LRP without a new definition, and the brain's rollout commands."""

from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from diegod.raftbbs.store.verification import verify
from diegod.v1.definition_pb2 import CrashPolicy, Dependency, LrpDefinition, UpdatePolicy
from diegod.v1.record_pb2 import PlacementNeeds, Rollout
from tests.unit.raftbbs.core.lrp_scenario import Verb, Web
from tests.unit.raftbbs.core.replica_board import ReplicaBoard

ILLEGAL = "InvalidStateTransition"
PAUSES = UpdatePolicy(on_failure=UpdatePolicy.PAUSE)


@pytest.fixture
def web(tmp_path: Path) -> Iterator[Web]:
    """An LRP whose rollout of version 1 has finished."""
    board = ReplicaBoard.open(tmp_path).with_brain().with_cell("c1").with_cell("c2")
    web = Web(board)
    assert not web.desire(b"v1")
    assert not web.brain("finish_rollout")
    yield web
    board.environment.close()


def test_an_lrp_retains_its_definition_when_it_is_stopped_and_started(web: Web) -> None:
    before = web.row()
    assert not web.control(Verb.STOP).reason
    assert web.row().stopped
    assert web.row().scaled_revision == web.row().provenance.revision
    assert web.control(Verb.STOP).unchanged
    assert not web.control(Verb.START).reason
    row = web.row()
    assert not row.stopped
    assert (row.version, row.definition_revision) == (1, before.definition_revision)
    assert row.rollout.state == Rollout.DONE
    assert web.control(Verb.START).unchanged


def test_starting_a_stopped_lrp_resets_its_update_deadline(web: Web) -> None:
    web.desire(b"v2")
    web.control(Verb.STOP)
    began = web.row().rollout.began_at.seconds
    web.board.later(3600)
    web.control(Verb.START)
    assert web.row().rollout.began_at.seconds == began + 3600


def test_a_restart_rolls_out_a_copy_of_the_current_version(web: Web) -> None:
    before = web.row().definition_revision
    assert not web.control(Verb.RESTART).reason
    row = web.row()
    assert row.definition_revision == row.provenance.revision != before
    assert web.definition() == b"v1"
    assert (row.version, web.versions()[-1].copy_of) == (2, 1)
    assert row.rollout.state == Rollout.ROLLING
    assert row.rollout.stable_definition_revision == before


def test_a_stopped_lrp_cannot_be_restarted(web: Web) -> None:
    web.control(Verb.STOP)
    outcome = web.control(Verb.RESTART)
    assert outcome.reason == ILLEGAL
    assert "start it" in outcome.message


def test_a_rollback_restores_the_exact_earlier_definition(web: Web) -> None:
    first = web.row().definition_revision
    web.desire(b"v2")
    assert not web.control(Verb.ROLLBACK).reason
    row = web.row()
    assert (row.definition_revision, row.version) == (first, 3)
    assert web.versions()[-1].copy_of == 1
    assert web.outcomes() == ["STABLE", "SUPERSEDED", "CURRENT"]
    assert not row.rollout.rolled_back, "a person did this"


def test_a_rollback_can_target_a_specific_version(web: Web) -> None:
    for definition in (b"v2", b"v3"):
        web.desire(definition)
        assert not web.brain("finish_rollout")
    assert not web.control(Verb.ROLLBACK, to_version=1).reason
    assert web.definition() == b"v1"
    assert not web.brain("finish_rollout")
    assert not web.control(Verb.ROLLBACK).reason
    assert web.definition() == b"v3", "the last stable one before the present"


def roll_out(web: Web, *steps: bytes | None) -> None:
    """Finish a rollout of each definition. None is a restart."""
    for definition in steps:
        assert not (web.desire(definition) if definition else web.control(Verb.RESTART).reason)
        assert not web.brain("finish_rollout")


@pytest.mark.parametrize("restarts", [1, 45])
def test_a_rollback_skips_restarts(web: Web, restarts: int) -> None:
    roll_out(web, b"bad", *[None] * restarts)
    assert not web.control(Verb.ROLLBACK).reason
    assert (web.definition(), web.versions()[-1].copy_of) == (b"v1", 1)
    assert not web.brain("finish_rollout")
    assert not web.control(Verb.ROLLBACK).reason
    assert web.definition() == b"bad", "a second rollback undoes the first"


def test_a_rollback_skips_a_failed_restart_and_its_automatic_rollback(web: Web) -> None:
    roll_out(web, b"bad")
    stable = web.row().definition_revision
    web.control(Verb.RESTART)
    assert not web.brain("fail_rollout", reason="why")
    assert web.row().definition_revision == stable
    assert not web.control(Verb.ROLLBACK).reason
    assert web.definition() == b"v1"


def test_a_rollback_skips_a_restart_that_was_then_changed_in_place(web: Web) -> None:
    roll_out(web, b"bad", None)
    assert not web.desire(b"bad, with a route", in_place_of=web.row().definition_revision)
    assert not web.control(Verb.ROLLBACK).reason
    assert web.definition() == b"v1"


def test_a_rollback_fails_if_no_stable_definition_differs(web: Web) -> None:
    roll_out(web, None)
    web.desire(b"never stable")
    roll_out(web, b"v1")
    refused = web.control(Verb.ROLLBACK)
    assert (refused.reason, web.row().version) == (ILLEGAL, 4)
    assert refused.message.endswith("--to: 1, 2, 3")


def test_a_rollback_only_aborts_the_canaries_of_a_restart(web: Web) -> None:
    roll_out(web, b"v2")
    stable = web.row().definition_revision
    web.control(Verb.RESTART)
    assert not web.brain("await_promotion")
    assert not web.control(Verb.ROLLBACK).reason
    assert web.row().definition_revision == stable


def test_restarts_count_as_versions_at_the_format_of_the_previous_release(tmp_path: Path) -> None:
    board = ReplicaBoard.open(tmp_path, cluster_format=7).with_brain().with_cell("c1")
    web = Web(board)
    roll_out(web, b"v1", b"bad", *[None] * 25)
    assert not web.control(Verb.ROLLBACK).reason
    assert (web.definition(), len(web.versions())) == (b"bad", 20)
    board.environment.close()


def test_the_history_retains_one_old_version_of_each_of_twenty_definitions(web: Web) -> None:
    for number in range(2, 31):
        roll_out(web, b"v%d" % number, None)
    assert [each.version for each in web.versions()] == [*range(21, 40, 2), *range(40, 60)]
    verify(web.board.environment)


def test_a_rollback_without_an_available_version_is_rejected(web: Web) -> None:
    assert web.control(Verb.ROLLBACK).reason == ILLEGAL
    gone = web.control(Verb.ROLLBACK, to_version=9)
    assert gone.reason == "ResourceNotFound"
    assert "Available versions: 1" in gone.message
    assert web.control(Verb.ROLLBACK, to_version=1).unchanged


def test_a_rollback_without_a_stable_version_lists_the_candidates(
    tmp_path: Path,
) -> None:
    board = ReplicaBoard.open(tmp_path).with_brain().with_cell("c1")
    web = Web(board)
    for definition in (b"v1", b"v2", b"v3"):
        web.desire(definition)
    refused = web.control(Verb.ROLLBACK)
    board.environment.close()
    assert refused.reason == ILLEGAL
    assert refused.message.endswith("to roll back to. Choose a version with --to: 1, 2")


@pytest.mark.parametrize("verb", [Verb.PAUSE, Verb.RESUME, Verb.PROMOTE])
def test_pause_resume_and_promote_require_an_update_in_progress(
    web: Web, verb: Verb.ValueType
) -> None:
    assert web.control(verb).reason == ILLEGAL


def test_a_request_without_a_verb_is_rejected(web: Web) -> None:
    assert web.control(Verb.INVALID).reason == "InvalidRequest"


def test_resuming_a_paused_update_resets_its_deadline(web: Web) -> None:
    web.desire(b"v2")
    assert not web.control(Verb.PAUSE).reason
    assert web.row().rollout.state == Rollout.PAUSED
    assert web.control(Verb.PAUSE).unchanged
    assert web.control(Verb.PROMOTE).reason == ILLEGAL
    web.board.later(600)
    assert not web.control(Verb.RESUME).reason
    row = web.row()
    assert row.rollout.state == Rollout.ROLLING
    assert row.rollout.began_at.seconds * 10**9 == web.board.at_ns
    assert web.control(Verb.RESUME).unchanged


def test_canaries_wait_for_manual_promotion(web: Web) -> None:
    web.desire(b"v2")
    assert not web.brain("await_promotion")
    assert web.row().rollout.state == Rollout.CANARIES
    assert web.brain("finish_rollout") == ILLEGAL
    assert web.control(Verb.RESUME).reason == ILLEGAL
    assert not web.control(Verb.PROMOTE).reason
    row = web.row()
    assert (row.rollout.state, row.rollout.promoted) == (Rollout.ROLLING, True)
    assert web.control(Verb.PROMOTE).unchanged
    assert web.brain("await_promotion") == ILLEGAL, "they were promoted"
    assert not web.brain("finish_rollout")


def test_a_promotion_does_not_carry_over_to_the_next_version(web: Web) -> None:
    web.desire(b"v2")
    web.control(Verb.PROMOTE)
    web.desire(b"v3")
    assert not web.row().rollout.promoted


def test_a_finished_rollout_is_stable(web: Web) -> None:
    web.desire(b"v2")
    assert not web.brain("finish_rollout")
    row = web.row()
    assert row.rollout.state == Rollout.DONE
    assert row.rollout.stable_definition_revision == row.definition_revision
    assert web.outcomes() == ["STABLE", "STABLE"]


def test_a_failed_rollout_is_rolled_back_only_once(web: Web) -> None:
    first = web.row().definition_revision
    web.desire(b"v2")
    web.board.later(700)
    assert not web.brain("fail_rollout", reason="web/0 crashed 3 times")
    row = web.row()
    assert (row.definition_revision, row.version) == (first, 3)
    assert row.rollout.state == Rollout.ROLLING
    assert row.rollout.rolled_back
    assert row.rollout.reason == "web/0 crashed 3 times"
    assert row.rollout.began_at.seconds * 10**9 == web.board.at_ns
    assert web.outcomes() == ["STABLE", "FAILED", "CURRENT"]
    assert [each.reason for each in web.versions()] == ["", "web/0 crashed 3 times", ""]
    assert web.versions()[-1].copy_of == 1
    assert not web.brain("fail_rollout", reason="that one, too")
    row = web.row()
    assert (row.rollout.state, row.version) == (Rollout.PAUSED, 3)
    assert row.rollout.reason == "that one, too"


Failing = Callable[[Web], object]


@pytest.mark.parametrize(
    "come_to",
    [
        lambda web: web.desire(b"v2", update=PAUSES),
        lambda web: (web.desire(b"v2"), web.control(Verb.ROLLBACK)),
    ],
    ids=["the policy is to pause", "it is on the way back already"],
)
def test_a_failed_rollout_pauses(web: Web, come_to: Failing) -> None:
    come_to(web)
    before = web.row()
    assert not web.brain("fail_rollout", reason="r" * 2000)
    row = web.row()
    assert (row.rollout.state, row.version) == (Rollout.PAUSED, before.version)
    assert row.definition_revision == before.definition_revision
    assert row.rollout.reason == "r" * 1024
    assert web.outcomes()[-1] == "FAILED"


def test_a_first_version_that_fails_pauses_and_may_be_resumed(web: Web) -> None:
    web.remove()
    assert not web.desire(b"w1")
    assert not web.brain("fail_rollout", reason="why")
    assert web.row().rollout.state == Rollout.PAUSED
    assert web.outcomes() == ["FAILED"]
    assert not web.control(Verb.RESUME).reason
    assert web.outcomes() == ["CURRENT"]
    assert (web.versions()[0].reason, web.row().rollout.reason) == ("", "")
    assert not web.brain("finish_rollout")
    assert web.outcomes() == ["STABLE"]


def test_a_rollout_that_fails_while_awaiting_promotion_is_rolled_back(web: Web) -> None:
    web.desire(b"v2")
    web.brain("await_promotion")
    assert not web.brain("fail_rollout", reason="a canary crashed")
    assert web.definition() == b"v1"


#: The fields that a row copies from its definition: placement, crash policy and update policy.
BIG: dict[str, object] = {
    "needs": PlacementNeeds(rootfs_provider="preloaded:big", placement_tags=["ssd"]),
    "crash_policy": CrashPolicy(max_restarts=7),
    "update": UpdatePolicy(max_in_flight=9),
    "mode": LrpDefinition.GLOBAL,
    "depends_on": [Dependency(lrp="db")],
}


@pytest.mark.parametrize(
    "go_back",
    [
        lambda web: web.brain("fail_rollout", reason="why"),
        lambda web: web.control(Verb.ROLLBACK).reason,
        lambda web: web.control(Verb.ROLLBACK, to_version=1).reason,
    ],
)
def test_a_rollback_restores_the_earlier_placement_settings(web: Web, go_back: Failing) -> None:
    before = web.row()
    web.desire(b"v2", **BIG)
    assert web.row().needs.rootfs_provider == "preloaded:big"
    assert not go_back(web)
    row = web.row()
    for field in BIG:
        assert getattr(row, field) == getattr(before, field), field
    web.control(Verb.ROLLBACK, to_version=2)
    assert web.row().needs.placement_tags == ["ssd"]
    assert web.row().mode == LrpDefinition.GLOBAL
