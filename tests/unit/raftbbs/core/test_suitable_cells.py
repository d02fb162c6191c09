"""The BBS rejects a placement on a cell that would ignore a field or expose its host."""

import pytest

from diegod.internal.v1 import command_pb2 as c
from diegod.models.definitions.features import CELL_FEATURES
from diegod.v1.record_pb2 import Cell, HostFolder, PlacementNeeds
from tests.unit.raftbbs.core.replica_board import ReplicaBoard, a_task, an_lrp

NO_FEATURES = Cell(backend="runc")
ONLY_SECRETS = Cell(backend="runc", os="linux", features=["secrets"])
CURRENT = Cell(backend="runc", os="linux", features=sorted(CELL_FEATURES))
LISTING = Cell(features=sorted(CELL_FEATURES), rootfs_paths=[HostFolder(path="/srv/roots")])
SECRETS = PlacementNeeds(features=["secrets"])
HOST_PATH = PlacementNeeds(
    rootfs_provider="dir", restricted_domain="blog", rootfs_path="/srv/roots/a"
)


def _place_task(board, needs):
    task = a_task()
    task.needs.CopyFrom(needs)
    revision = board.say("user/ann", desire_task=c.DesireTask(task=task)).revision
    place = c.PlaceTask(task_guid="t1", row_revision=revision, cell_id="c1", cell_incarnation=1)
    return board.say("brain/b1", place_task=place)


def _place_instance(board, needs):
    lrp = an_lrp()
    lrp.needs.CopyFrom(needs)
    revision = board.say("user/ann", desire_lrp=c.DesireLrp(desired_lrp=lrp)).revision
    create = c.CreateInstance(process_guid="web", desired_revision=revision)
    made = board.say("brain/b1", create_instance=create)
    place = c.PlaceInstance(
        instance_guid=made.actual_lrp.instance_guid,
        row_revision=made.revision,
        cell_id="c1",
        cell_incarnation=1,
    )
    return board.say("brain/b1", place_instance=place)


@pytest.mark.parametrize("place", [_place_task, _place_instance])
@pytest.mark.parametrize(
    ("cell", "needs", "reason"),
    [
        (NO_FEATURES, PlacementNeeds(), ""),
        (NO_FEATURES, SECRETS, "ResourceConflict"),
        (ONLY_SECRETS, SECRETS, ""),
        (CURRENT, SECRETS, ""),
        (ONLY_SECRETS, PlacementNeeds(features=["host-access"]), "ResourceConflict"),
        (CURRENT, PlacementNeeds(features=["of-a-later-release"]), "ResourceConflict"),
        (ONLY_SECRETS, HOST_PATH, "ResourceConflict"),
        (CURRENT, HOST_PATH, "ResourceConflict"),
        (LISTING, HOST_PATH, ""),
    ],
)
def test_a_placement_on_an_unsuitable_cell_is_rejected(tmp_path, place, cell, needs, reason):
    board = ReplicaBoard.open(tmp_path).with_brain()
    register = c.RegisterCell(cell=cell)
    register.cell.cell_id = "c1"
    board.say("cell/c1", register_cell=register)
    assert place(board, needs).reason == reason
