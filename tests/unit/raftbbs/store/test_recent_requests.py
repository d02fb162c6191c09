"""The outcomes of users' recent writes: their limits, and the cluster formats that store them."""

import pytest

from diegod.internal.v1 import command_pb2 as c
from diegod.raftbbs.backup.new_epoch import begin_epoch
from diegod.raftbbs.core.stored_text import RESTORED
from diegod.raftbbs.store import recent_requests
from diegod.raftbbs.store.identity import StoreIdentity, Voter
from diegod.raftbbs.store.verification import RowsDamaged, verify
from tests.unit.raftbbs.core.replica_board import ReplicaBoard


@pytest.fixture
def board(tmp_path):
    opened = ReplicaBoard.open(tmp_path / "store")
    yield opened
    opened.environment.close()


def is_applied(board, request_id, digest=b"digest", by="user/ann"):
    upsert = c.UpsertDomain(domain="shop", ttl_s=60 + board.index)
    outcome = board.say(by, request_id, request_digest=digest, upsert_domain=upsert)
    assert not outcome.reason
    return not outcome.unchanged


def stored(board):
    verify(board.environment)
    with board.environment.begin_read() as transaction:
        return transaction.count(board.tables.requests)


def test_a_retry_is_recognized_for_15_minutes(board):
    assert all(is_applied(board, each) for each in "abc")
    board.later(899)
    assert not is_applied(board, "a")
    board.later(1)
    assert is_applied(board, "a")
    assert stored(board) == 1


def test_the_oldest_requests_are_deleted_at_the_limit(board, monkeypatch):
    monkeypatch.setattr(recent_requests, "REQUESTS_MAX", 3)
    assert all(is_applied(board, each) for each in "abcde")
    assert [is_applied(board, each) for each in "edcb"] == [False, False, False, True]
    assert stored(board) == 3


@pytest.mark.parametrize(("other", "count"), [({"digest": b"other"}, 2), ({"by": "user/bob"}, 3)])
def test_another_request_with_the_same_id_is_applied(board, other, count):
    assert all(is_applied(board, each) for each in "ab")
    assert is_applied(board, "a", **other)
    assert stored(board) == count


def test_retry_of_a_rejected_request_is_evaluated_again(board):
    remove = {"request_digest": b"digest", "remove_domain": c.RemoveDomain(domain="shop")}
    assert board.say("user/ann", "a", **remove).reason
    assert is_applied(board, "b")
    assert not board.say("user/ann", "a", **remove).reason


def test_a_restore_deletes_the_outcomes(board):
    assert is_applied(board, "a")
    identity = StoreIdentity("cluster", "prod", "m1", "s2", (Voter("m1", "", ""),), epoch=2)
    begin_epoch(board.environment, identity, RESTORED, 0, finish_log=False)
    assert stored(board) == 0


def test_verification_reports_a_missing_index(board):
    assert is_applied(board, "a")
    with board.environment.begin_write() as transaction:
        transaction.clear(board.tables.requests_by_expiry)
    with pytest.raises(RowsDamaged, match="request_by_expiry"):
        verify(board.environment)
