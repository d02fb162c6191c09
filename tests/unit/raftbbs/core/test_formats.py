"""Only the leader raises the cluster format, one step at a time."""

from pathlib import Path

import pytest

from diegod.internal.v1.command_pb2 import Command, DesireTask, RaiseFormat
from diegod.models.cluster.oldest_release import OLDEST_FORMAT
from diegod.raftbbs.store.counters import CLUSTER_FORMAT
from diegod.raftbbs.store.state import FormatUnknown
from tests.unit.raftbbs.core.replica_board import ReplicaBoard, a_task

NEXT = OLDEST_FORMAT + 1


@pytest.fixture
def board(tmp_path: Path) -> ReplicaBoard:
    return ReplicaBoard.open(tmp_path, cluster_format=OLDEST_FORMAT)


def _to(cluster_format: int) -> Command:
    return Command(by="bbs/m1", raise_format=RaiseFormat(cluster_format=cluster_format))


def test_raising_the_format_changes_no_row(board: ReplicaBoard) -> None:
    applied = board.entry(_to(NEXT))
    assert [outcome.reason for outcome in applied.outcomes] == [""]
    assert (applied.changes, applied.revision) == ([], 0)
    assert board.state().cluster_format() == NEXT


@pytest.mark.parametrize("wanted", [0, OLDEST_FORMAT - 1, OLDEST_FORMAT, NEXT + 1])
def test_the_format_can_be_raised_by_only_one_step(board: ReplicaBoard, wanted: int) -> None:
    (outcome,) = board.entry(_to(wanted)).outcomes
    assert outcome.reason == "InvalidRequest"
    assert board.state().cluster_format() == OLDEST_FORMAT


def test_the_format_cannot_be_raised_twice_in_one_entry(board: ReplicaBoard) -> None:
    first, second = board.entry(_to(NEXT), _to(NEXT)).outcomes
    assert (first.reason, second.reason) == ("", "InvalidRequest")


def test_an_unsupported_format_stops_the_member(board: ReplicaBoard) -> None:
    """The other members apply the command, so rejecting it would make this member diverge."""
    for known in range(NEXT, CLUSTER_FORMAT + 1):
        board.entry(_to(known))
    with pytest.raises(FormatUnknown, match=r"this version of .+ supports formats up to"):
        board.entry(_to(CLUSTER_FORMAT + 1))


def test_raising_the_format_resets_the_state_hash(tmp_path: Path) -> None:
    hashes = []
    for name, extra in (("one", []), ("two", [Command(by="bbs/m1")])):
        board = ReplicaBoard.open(tmp_path / name, cluster_format=OLDEST_FORMAT)
        for command in extra:
            board.entry(command)
        before = board.state().counters().state_hash
        desire = Command(by="user/ann", desire_task=DesireTask(task=a_task()))
        board.index = 10
        board.entry(_to(NEXT), desire)
        hashes.append((before, board.state().counters().state_hash))
    assert hashes[0][0] != hashes[1][0]
    assert hashes[0][1] == hashes[1][1]


@pytest.mark.parametrize("cluster_format", range(1, OLDEST_FORMAT))
def test_no_entry_is_applied_to_a_state_of_an_earlier_format(tmp_path, cluster_format) -> None:
    board = ReplicaBoard.open(tmp_path, cluster_format=cluster_format)
    with pytest.raises(FormatUnknown, match="join it again"):
        board.entry(_to(cluster_format + 1))
