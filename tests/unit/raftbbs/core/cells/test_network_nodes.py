"""Network nodes in the replicated state: joins, conflicts, removal and restore."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from diegod.internal.v1 import command_pb2 as c
from diegod.models.errors import Reason
from diegod.raftbbs.backup.new_epoch import begin_epoch
from diegod.raftbbs.core.stored_text import RESTORED
from diegod.raftbbs.store.identity import StoreIdentity, Voter
from diegod.raftbbs.store.verification import verify
from diegod.v1.record_pb2 import ContainerSubnet, NetworkNode
from tests.unit.raftbbs.core.replica_board import ReplicaBoard, a_task

ONLY = "10.48.0.0/23"
DAY_S = 24 * 3600


@pytest.fixture
def board(tmp_path: Path) -> Iterator[ReplicaBoard]:
    board = ReplicaBoard.open(tmp_path)
    yield board
    assert verify(board.environment)
    board.environment.close()


def join(board: ReplicaBoard, cell_id: str, by: str = "bbs/m1", **subnet: Any) -> c.Outcome:
    """Join a cluster whose range has space for one subnet."""
    fields = {"backend": "runc", "subnet": "10.200.0.0/23", "prefix_length": 23} | subnet
    node = NetworkNode(cell_id=cell_id, machine_id=cell_id, subnets=[ContainerSubnet(**fields)])
    return board.say(by, join_network=c.JoinNetwork(node=node, container_ranges=[ONLY]))


def subnet_of(outcome: c.Outcome) -> ContainerSubnet:
    return outcome.network_node.subnets[0]


def remove(board: ReplicaBoard, cell_id: str) -> None:
    incarnation = board.with_cell(cell_id).state().cell(cell_id).incarnation  # type: ignore[union-attr]
    board.say("bbs/m1", expire_cell=c.ExpireCell(cell_id=cell_id, incarnation=incarnation))
    removal = board.say("user/ann", control_cell=c.ControlCell(cell_id=cell_id, verb="REMOVE"))
    assert removal.cell.cell_id == cell_id


def test_a_repeated_join_writes_nothing(board: ReplicaBoard) -> None:
    first = join(board, "c1", allotted="10.9.0.0/16", conflict="set by the cell")
    assert (subnet_of(first).allotted, subnet_of(first).conflict) == (ONLY, "")
    again = join(board, "c1")
    assert (again.unchanged, again.revision) == (True, first.revision)


def test_a_cell_cannot_submit_a_node_that_was_not_validated(board: ReplicaBoard) -> None:
    assert join(board.with_cell("c1"), "c1", by="cell/c1").reason == Reason.PERMISSION_DENIED


def test_a_conflict_names_the_overlap_and_the_setting(board: ReplicaBoard) -> None:
    join(board, "c1")
    subnet = subnet_of(join(board, "c2", subnet="10.48.1.0/24", in_use=True))
    assert not subnet.allotted
    assert f"10.48.1.0/24 overlaps the container subnet {ONLY} of cell c1" in subnet.conflict
    assert "container_ranges" in subnet.conflict


def test_the_subnet_of_a_removed_cell_is_reserved_for_a_day(board: ReplicaBoard) -> None:
    join(board, "c1")
    remove(board, "c1")
    board.later(DAY_S - 1)
    assert not subnet_of(join(board, "c2")).allotted
    board.later(1)
    subnet = subnet_of(join(board, "c2"))
    assert (subnet.allotted, subnet.conflict) == (ONLY, "")
    assert [node.cell_id for node in board.state().scan(NetworkNode)] == ["c2"]


def test_a_removed_cell_that_returns_gets_its_subnet_again(board: ReplicaBoard) -> None:
    join(board, "c1", in_use=True)
    remove(board, "c1")
    again = join(board, "c1")
    assert subnet_of(again).allotted == "10.200.0.0/23"
    assert not again.network_node.HasField("removed_at")


def test_a_restore_retains_allotments_and_restarts_reservations(board: ReplicaBoard) -> None:
    join(board, "c1")
    join(board, "c2", subnet="10.7.0.0/23", in_use=True)
    remove(board, "c1")
    board.later(2 * DAY_S)
    identity = StoreIdentity("cluster", "prod", "m1", "s2", (Voter("m1", "", ""),), epoch=2)
    begin_epoch(board.environment, identity, RESTORED, board.at_ns, finish_log=False)
    assert subnet_of(join(board, "c2")).allotted == "10.7.0.0/23"
    assert not subnet_of(join(board, "c3")).allotted


@pytest.mark.parametrize(("reported", "stored"), [("10.48.0.2", "10.48.0.2"), ("10.48", "")])
def test_a_running_task_has_its_containers_address(tmp_path, reported, stored):
    board = ReplicaBoard.open(tmp_path).with_brain().with_cell("c1")
    revision = board.say("user/ann", desire_task={"task": a_task("t")}).revision
    place = c.PlaceTask(task_guid="t", row_revision=revision, cell_id="c1", cell_incarnation=1)
    attempt = board.say("brain/b1", place_task=place).task.attempt
    start = c.StartTask(task_guid="t", attempt=attempt, container_address=reported)
    task = board.say("cell/c1", start_task=start).task
    assert (task.cell_id, task.container_address) == ("c1", stored)
