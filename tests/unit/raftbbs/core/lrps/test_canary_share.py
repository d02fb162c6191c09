"""Which split the routers receive at each step of a rollout whose canaries have a share."""

import pytest

from diegod.internal.v1.ring_pb2 import TrafficSplit
from diegod.models.network.traffic_split import split_of
from diegod.v1.definition_pb2 import UpdatePolicy
from tests.unit.raftbbs.core.lrp_scenario import Verb, Web
from tests.unit.raftbbs.core.replica_board import ReplicaBoard

POLICY = UpdatePolicy(canaries=1, canary_percent=5)


@pytest.fixture
def web(tmp_path):
    """Version 2 waits for promotion. Version 1 is stable, and has the same policy."""
    board = ReplicaBoard.open(tmp_path).with_brain()
    web = Web(board)
    assert not web.desire(b"v1", update=POLICY)
    assert split_of(web.row()) is None
    assert not web.brain("finish_rollout")
    assert not web.desire(b"v2", update=POLICY)
    assert split_of(web.row()) == shared(web, 5)
    assert not web.brain("await_promotion")
    yield web
    board.environment.close()


def shared(web: Web, percent: int, **more: int) -> TrafficSplit:
    revision = web.row().definition_revision
    return TrafficSplit(canary_revision=revision, canary_percent=percent, **more)


def test_the_share_changes_without_a_new_version_and_ends_with_the_promotion(web):
    before = web.row()
    for percent in (25, 0):
        policy = UpdatePolicy(canaries=1, canary_percent=percent)
        in_place_of = before.definition_revision
        assert not web.desire(b"v2 %d" % percent, in_place_of=in_place_of, update=policy)
        assert (web.row().version, web.row().rollout) == (before.version, before.rollout)
        assert split_of(web.row()) == shared(web, percent)
    assert not web.control(Verb.PROMOTE).reason
    assert split_of(web.row()) is None


def test_the_share_applies_while_the_rollout_is_paused(web):
    assert not web.control(Verb.PAUSE).reason
    assert split_of(web.row()) == shared(web, 5)


@pytest.mark.parametrize("is_automatic", [False, True])
def test_a_rollback_immediately_stops_traffic_to_the_canaries(web, is_automatic):
    canaries = web.row().definition_revision
    assert not (web.brain("fail_rollout") if is_automatic else web.control(Verb.ROLLBACK).reason)
    assert split_of(web.row()) == TrafficSplit(abandoned_revision=canaries)
    assert not web.brain("finish_rollout")
    assert split_of(web.row()) is None


def test_a_rollback_of_a_finished_update_does_not_wait_for_a_promotion(web):
    assert not web.control(Verb.PROMOTE).reason
    assert not web.brain("finish_rollout")
    assert not web.control(Verb.ROLLBACK).reason
    assert split_of(web.row()) is None
    assert web.row().rollout.promoted


def test_the_canaries_of_a_superseded_version_lose_their_share(web):
    canaries = web.row().definition_revision
    assert not web.desire(b"v3", update=POLICY)
    assert split_of(web.row()) == shared(web, 5, abandoned_revision=canaries)
