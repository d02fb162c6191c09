"""Registry logins: the latest one per host applies, and no output contains a password."""

from pathlib import Path

import pytest

from diegod.internal.v1.command_pb2 import Command, RemoveLogin, SaveLogin
from diegod.raftbbs.backup.new_epoch import begin_epoch
from diegod.raftbbs.core.stored_text import RESTORED
from diegod.raftbbs.store.identity import StoreIdentity, Voter
from tests.unit.raftbbs.core.replica_board import ReplicaBoard


@pytest.fixture
def board(tmp_path: Path) -> ReplicaBoard:
    return ReplicaBoard.open(tmp_path)


def _save(user: str, password: str = "hush") -> Command:
    login = SaveLogin(host="ghcr.io", user=user, password=password)
    return Command(by="user/ann", save_login=login)


def _remove(host: str) -> Command:
    return Command(by="user/ann", remove_login=RemoveLogin(host=host))


def test_the_latest_login_applies_until_it_is_removed(board: ReplicaBoard) -> None:
    board.entry(_save("ann"), _save("bob", "secret"))
    stored = board.state().login("ghcr.io")
    assert stored is not None
    assert (stored.login.user, stored.login.by, stored.password) == ("bob", "user/ann", "secret")
    assert stored.login.since.ToNanoseconds() == board.at_ns
    gone, again = board.entry(_remove("ghcr.io"), _remove("ghcr.io")).outcomes
    assert (gone.reason, again.reason) == ("", "ResourceNotFound")
    assert again.message == 'login for registry "ghcr.io" not found'
    assert board.state().login("ghcr.io") is None


def test_a_password_appears_in_no_change_or_outcome(board: ReplicaBoard) -> None:
    before = board.state().counters().revision
    applied = board.entry(_save("ann"))
    assert (applied.changes, applied.revision) == ([], before + 1)
    assert "hush" not in str(applied.outcomes[0])


def test_logins_survive_a_restore(board: ReplicaBoard) -> None:
    board.entry(_save("ann"))
    birth = StoreIdentity("cluster", "prod", "m1", "s2", (Voter("m1", "", ""),), epoch=2)
    begin_epoch(board.environment, birth, RESTORED, 0, finish_log=False)
    stored = board.state().login("ghcr.io")
    assert stored is not None
    assert stored.password == "hush"
