"""In a large cluster, a browser gets totals, and only the instances that its page shows."""

import pytest

from diegod.dashboard.board import Board, Focus
from diegod.v1.record_pb2 import Change
from tests.unit.cli import records


def put(board: Board, index: int, verb=Change.CREATED, **changes: object) -> None:
    board.observe(Change(verb=verb, actual_lrp=records.an_instance(index, **changes)))


@pytest.fixture
def board(monkeypatch: pytest.MonkeyPatch) -> Board:
    monkeypatch.setattr("diegod.dashboard.board.INSTANCES_MAX", 2)
    board = Board()
    put(board, 0)
    put(board, 1, cell_id="cell-2")
    put(board, 2, process_guid="db")
    return board


def test_only_the_instances_in_focus_are_sent(board: Board) -> None:
    assert board.open().take() == {"load": {"cell-1": {"running": 2}, "cell-2": {"running": 1}}}
    assert list(board.open(Focus(process_guid="db")).take()["instance"]) == ["i2"]
    reader = board.open(Focus(cell_id="cell-2"))
    assert list(reader.take()["instance"]) == ["i1"]
    put(board, 1, cell_id="cell-1")
    put(board, 3)
    assert reader.take() == {
        "instance": {"i1": None},
        "load": {"cell-1": {"running": 4}, "cell-2": {}},
    }


def test_an_open_page_follows_the_size_of_the_cluster(board: Board) -> None:
    reader = board.open()
    reader.take()
    put(board, 0, Change.REMOVED)
    put(board, 1, Change.REMOVED)
    cards = reader.take()
    assert cards["instance"]["i2"]["lrp"] == "db"
    assert not any(cards["load"].values())
    put(board, 0)
    put(board, 1)
    assert reader.take()["instance"] == {"i0": None, "i1": None, "i2": None}
