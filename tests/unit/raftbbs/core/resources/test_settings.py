"""Settings in the BBS, and the placements that they allow."""

import pytest

from diegod.internal.v1 import command_pb2 as c
from diegod.models.definitions.features import CELL_FEATURES
from diegod.v1.cell_pb2 import ControlCellRequest
from diegod.v1.record_pb2 import Cell, Setting
from tests.unit.raftbbs.core.replica_board import ReplicaBoard, a_task

CONFLICT, NOT_FOUND = "ResourceConflict", "ResourceNotFound"


def open_board(directory):
    board = ReplicaBoard.open(directory).with_brain()
    for cell_id in ("c1", "c2"):
        cell = Cell(cell_id=cell_id, features=sorted(CELL_FEATURES))
        board.say(f"cell/{cell_id}", register_cell=c.RegisterCell(cell=cell))
    return board


@pytest.fixture
def board(tmp_path):
    return open_board(tmp_path)


def put(board, *values, key="grants", cells=("c1", "c2"), domain="shop"):
    change = c.SetSetting(key=key, domain=domain, cell_ids=cells, values=values)
    return board.say("user/ann", set_setting=change)


def unset(board, *values, cells=()):
    change = c.UnsetSetting(key="grants", domain="shop", cell_ids=cells, values=values)
    return board.say("user/ann", unset_setting=change)


def stored(board, key="grants"):
    state = board.state()
    with state.transaction:
        return {row.cell_id: [*row.values] for row in state.scan(Setting, f"{key}/shop/")}


def place(board, guid, path, cell_id, /, **needs):
    task = a_task(guid)
    task.needs.MergeFrom(type(task.needs)(**needs))
    task.needs.host_folders.add(folder=path, written=True, domain="shop")
    revision = board.say("user/ann", desire_task=c.DesireTask(task=task)).revision
    command = c.PlaceTask(
        task_guid=guid, row_revision=revision, cell_id=cell_id, cell_incarnation=1
    )
    return board.say("brain/b1", place_task=command).reason


def test_a_grant_does_not_replace_another(board):
    put(board, "path=/a")
    put(board, "privileged", cells=["c2"])
    put(board, "host-network", domain="shop2")
    assert put(board, "path=/a").unchanged
    assert stored(board) == {"c1": ["path=/a"], "c2": ["path=/a", "privileged"]}
    unset(board, "path=/a")
    assert stored(board) == {"c2": ["privileged"]}


def test_a_mistyped_change_changes_nothing(board):
    put(board, "path=/a", cells=["c1"])
    assert put(board, "path=/b", cells=["c1", "c9"]).reason == NOT_FOUND
    assert unset(board, "path=/a", "path=/b").reason == NOT_FOUND
    assert unset(board, cells=["c1", "c2"]).reason == NOT_FOUND
    assert put(board, "path=/" + "x" * 70_000).reason == "ResourceExhausted"
    assert stored(board) == {"c1": ["path=/a"]}


def test_a_placement_needs_its_grants_on_that_cell_for_that_domain(board):
    put(board, "path=/a", cells=["c1"])
    put(board, "path=/", "privileged", domain="blog")
    assert place(board, "t1", "/a", "c2") == CONFLICT
    assert place(board, "t2", "/a", "c1", grants=["privileged"], grant_domain="shop") == CONFLICT
    assert stored(board, "path-locations") == {}
    assert place(board, "t3", "/a", "c1") == ""


def test_a_path_stays_where_it_was_first_used_until_it_is_moved(board):
    put(board, "path=/srv")
    assert place(board, "t1", "/srv/a/data", "c1") == ""
    for number, path in enumerate(("/srv/a/data", "/srv/a", "/srv/a/data/x")):
        assert place(board, f"near{number}", path, "c2") == CONFLICT
    assert place(board, "t2", "/srv/b", "c2") == ""
    assert place(board, "t3", "/srv/a/data", "c2", cell_id="c2") == ""
    assert stored(board, "path-locations") == {"c1": ["/srv/a/data"], "c2": ["/srv/b"]}
    put(board, "/srv/a", key="path-locations", cells=["c2"])
    assert place(board, "t4", "/srv/a/data", "c1") == CONFLICT
    assert stored(board, "path-locations") == {"c2": ["/srv/a", "/srv/b"]}


def test_a_shared_path_has_no_location(board):
    put(board, "path=/nfs:shared")
    assert [place(board, f"t-{cell}", "/nfs/a", cell) for cell in ("c1", "c2")] == ["", ""]


def test_too_many_path_locations_fall_back_to_their_parent_directory(board):
    put(board, "path=/srv")
    for number in range(20):
        assert place(board, f"t{number}", f"/srv/{number}{'x' * 4000}", "c1") == ""
    assert len(stored(board, "path-locations")["c1"]) == 17
    assert place(board, "last", "/srv/new", "c2") == CONFLICT


def test_a_removed_cell_loses_its_grants_but_not_its_data(board):
    put(board, "path=/srv")
    place(board, "t1", "/srv", "c1")
    board.say("bbs/a", expire_cell=c.ExpireCell(cell_id="c1", incarnation=1))
    board.say("user/ann", control_cell=c.ControlCell(cell_id="c1", verb=ControlCellRequest.REMOVE))
    assert stored(board) == {"c2": ["path=/srv"]}
    assert place(board, "t2", "/srv", "c2") == CONFLICT
