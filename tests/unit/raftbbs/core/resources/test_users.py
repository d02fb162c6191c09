"""Users: adding the first user also creates an admin, and at least one admin must remain."""

from pathlib import Path

import pytest

from diegod.internal.v1.command_pb2 import Command, RemoveUser, SaveUser
from diegod.v1.user_pb2 import User
from tests.unit.raftbbs.core.replica_board import ReplicaBoard


@pytest.fixture
def board(tmp_path: Path) -> ReplicaBoard:
    return ReplicaBoard.open(tmp_path)


def _save(name: str, role: "User.Role.ValueType", *domains: str, by: str = "ann") -> Command:
    user = SaveUser(name=name, role=role, domains=domains)
    return Command(by=f"user/{by}", save_user=user)


def _remove(name: str) -> Command:
    return Command(by="user/ann", remove_user=RemoveUser(name=name))


def _known(board: ReplicaBoard) -> dict[str, tuple[int, list[str]]]:
    return {user.name: (user.role, list(user.domains)) for user in board.state().users()}


def test_adding_the_first_user_makes_the_caller_an_admin(board: ReplicaBoard) -> None:
    board.entry(_save("bob", User.READER, "shop", "pay", "shop"))
    assert _known(board) == {"ann": (User.ADMIN, []), "bob": (User.READER, ["pay", "shop"])}


def test_a_repeated_request_changes_nothing(tmp_path):
    board = ReplicaBoard.open(tmp_path)
    first = _save("bob", User.READER, "shop")
    others = _save("bob", User.READER), _save("bob", User.ADMIN), _save("bob", User.ADMIN, by="bob")
    outcomes = board.entry(first, first, *others).outcomes
    assert [each.unchanged for each in outcomes] == [False, True, False, False, False]


def test_at_least_one_admin_must_remain(board: ReplicaBoard) -> None:
    made = board.entry(_save("ann", User.OPERATOR), _save("ann", User.ADMIN)).outcomes
    assert [outcome.reason for outcome in made] == ["ResourceConflict", ""]
    assert made[0].message == "ann is the only admin: give another user the admin role first"
    kept = board.entry(_remove("ann"), _save("ann", User.READER)).outcomes
    assert [outcome.reason for outcome in kept] == ["ResourceConflict", "ResourceConflict"]
    gone = board.entry(_save("bob", User.ADMIN), _remove("ann"), _remove("ann")).outcomes
    assert [outcome.reason for outcome in gone] == ["", "", "ResourceNotFound"]
    assert _known(board) == {"bob": (User.ADMIN, [])}
