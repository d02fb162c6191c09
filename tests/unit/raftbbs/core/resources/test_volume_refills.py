"""Refills: a lost directory is replaced only by a complete restore on the assigned cell."""

from pathlib import Path

import pytest

from diegod.internal.v1 import command_pb2 as c
from diegod.models.definitions.features import CELL_FEATURES
from diegod.models.definitions.volume_locations import generation_of
from diegod.models.timestamps import stamp
from diegod.raftbbs.core.epochs import carried_over
from diegod.raftbbs.core.view import Opening
from diegod.v1.record_pb2 import Cell, VolumeBackupState, VolumeFolder, VolumeRefill
from tests.unit.raftbbs.core.replica_board import ReplicaBoard
from tests.unit.raftbbs.core.resources.test_volumes import create, lose, use

OF_REFILLS = (
    "recover_volume",
    "assign_refill",
    "report_refill",
    "report_volume_backup",
    "report_local_backups",
)
CONFLICT = "ResourceConflict"


def register(board: ReplicaBoard, cell_id: str, features=CELL_FEATURES) -> None:
    cell = Cell(cell_id=cell_id, features=sorted(features))
    assert not board.say(f"cell/{cell_id}", register_cell=c.RegisterCell(cell=cell)).reason


@pytest.fixture
def board(tmp_path: Path) -> ReplicaBoard:
    board = ReplicaBoard.open(tmp_path).with_brain()
    for cell_id in ("c1", "c2", "c3"):
        register(board, cell_id)
    create(board, cell_id="c1")
    use(board, folder="old")
    return board


def as_cell(board: ReplicaBoard, cell_id: str, **command) -> c.Outcome:
    incarnation = board.state().cell(cell_id).incarnation
    return board.say(f"cell/{cell_id}", incarnation=incarnation, **command)


def directory(board: ReplicaBoard) -> VolumeFolder:
    return board.state().volume("data").folders[0]


def recover(board: ReplicaBoard, **refill) -> c.Outcome:
    command = c.RecoverVolume(name="data", refill=VolumeRefill(**refill))
    return board.say("user/ann", recover_volume=command)


def report(board: ReplicaBoard, cell_id: str, **fields) -> c.Outcome:
    command = c.ReportRefill(name="data", **{"move": directory(board).move, **fields})
    return as_cell(board, cell_id, report_refill=command)


def back_up(board: ReplicaBoard, cell_id: str, at_ns: int, **fields) -> c.Outcome:
    backup = VolumeBackupState(attempted_at=stamp(at_ns), **fields)
    command = c.ReportVolumeBackup(name="data", folder_id="old", backup=backup)
    return board.say(f"cell/{cell_id}", report_volume_backup=command)


def test_an_intact_directory_is_not_recovered(board):
    assert recover(board).reason == CONFLICT


def test_no_container_mounts_a_directory_that_awaits_a_refill(board):
    lose(board, "c1")
    recover(board, cell_id="c2")
    report(board, "c2", problem="wrong password")
    register(board, "c1")
    for cell_id in ("c1", "c2", "c3"):
        rejected = as_cell(
            board, cell_id, use_volume=c.UseVolume(name="data", work_domain="default")
        )
        assert (rejected.reason, "wrong password" in rejected.message) == (CONFLICT, True)


@pytest.mark.parametrize(("new_generation", "generation"), [(False, "old"), (True, "new")])
def test_the_new_directory_replaces_the_lost_one(board, new_generation, generation):
    lose(board, "c1")
    recover(board, cell_id="c2", new_generation=new_generation)
    volume = report(board, "c2", folder_id="new").volume
    assert (volume.cell_id, volume.given_up_indexes) == ("c2", [0])
    assert generation_of(directory(board)) == generation
    assert not directory(board).copied_from  # this would let the old cell delete its files
    assert report(board, "c2", folder_id="new").unchanged
    assert not use(board, "c2").reason
    register(board, "c1")
    assert report(board, "c1", folder_id="old").reason == CONFLICT


def test_only_the_current_attempt_can_finish(board):
    lose(board, "c1")
    first = recover(board, cell_id="c2").revision
    recover(board, cell_id="c2", snapshot_id="another")
    assert report(board, "c2", folder_id="new", move=first).reason == CONFLICT
    assert report(board, "c3", folder_id="new").reason == CONFLICT


def test_a_cell_that_returns_in_time_cancels_the_refill(board):
    before = directory(board)
    lose(board, "c1")
    attempt = recover(board, cell_id="c2").revision
    register(board, "c1")
    report(board, "c1", folder_id="old")
    assert report(board, "c2", folder_id="new", move=attempt).reason == CONFLICT
    assert directory(board) == before


def test_the_brain_does_not_override_a_newer_choice(board):
    lose(board, "c1")
    command = c.AssignRefill(name="data", row_revision=recover(board).revision, target_cell_id="c2")
    chosen = recover(board, cell_id="c3").revision
    assert board.say("brain/b1", assign_refill=command).reason == CONFLICT
    command.row_revision = chosen
    assert board.say("brain/b1", assign_refill=command).volume.folders[0].refill.cell_id == "c2"


def test_the_target_must_be_able_to_refill(board):
    lose(board, "c1")
    register(board, "c4", features=())
    assert recover(board, cell_id="c4").reason == CONFLICT
    assert recover(board, cell_id="c1").reason == "CellMissing"


def test_a_failed_replacement_leaves_the_directory_usable(board):
    recover(board, replace=True)
    assert use(board).reason == CONFLICT
    report(board, "c1", problem="no space")
    assert use(board).volume.folders[0].restore_problem == "no space"
    recover(board, replace=True)
    assert report(board, "c1", folder_id="new").volume.folders[0].folder_id == "new"


def test_only_the_directorys_cell_reports_backups(board):
    assert back_up(board, "c2", 1, snapshot_id="a").reason == CONFLICT
    back_up(board, "c1", 1, snapshot_id="a")
    back_up(board, "c1", 2, problem="unreachable")
    assert back_up(board, "c1", 2, problem="unreachable").unchanged
    backup = directory(board).backup
    assert (backup.snapshot_id, backup.problem) == ("a", "unreachable")


def test_a_cell_reports_only_its_own_local_backups_of_the_same_volume(board):
    def report_local(cell_id, about, count, volume_id=None):
        volume_id = volume_id or board.state().volume("data").volume_id
        backups = {"cell_id": about, "count": count}
        command = c.ReportLocalBackups(name="data", volume_id=volume_id, backups=backups)
        return board.say(f"cell/{cell_id}", report_local_backups=command)

    assert report_local("c2", "c1", 3).reason == CONFLICT
    assert report_local("c1", "c1", 3, volume_id=999).reason == "ResourceNotFound"
    for cell_id, count in (("c2", 1), ("c1", 2), ("c1", 3), ("c2", 0)):
        assert not report_local(cell_id, cell_id, count).reason
    assert report_local("c1", "c1", 3).unchanged
    volume = board.state().volume("data")
    assert [(each.cell_id, each.count) for each in volume.local_backups] == [("c1", 3)]
    assert not directory(board).HasField("backup")  # they are never the source of a recovery
    assert not carried_over(volume, Opening(2, "bbs/m9", "restored", 0, True), 99).local_backups


def test_a_new_directory_is_filled_from_another_volumes_backup(board):
    def fill(**refill):
        command = c.RecoverVolume(name="copy", refill={"snapshot_id": "0a", **refill})
        return board.say("user/ann", recover_volume=command)

    create(board, name="copy")
    assert fill(cell_id="c2").reason == fill(source="data").reason == "ResourceNotFound"
    [folder] = fill(source="data", cell_id="c2").volume.folders
    use_copy = c.UseVolume(name="copy", work_domain="default", folder_id="empty")
    assert as_cell(board, "c2", use_volume=use_copy).reason == CONFLICT
    done = c.ReportRefill(name="copy", move=folder.move, folder_id="filled")
    volume = as_cell(board, "c2", report_refill=done).volume
    assert (generation_of(volume.folders[0]), volume.given_up_indexes) == ("filled", [])


@pytest.mark.parametrize("machines_lost", [False, True])
def test_only_a_rebuild_marks_directories_as_lost(board, machines_lost):
    opening = Opening(2, "bbs/m9", "restored", 0, machines_lost)
    [folder] = carried_over(board.state().volume("data"), opening, 99).folders
    assert folder.HasField("refill") == folder.lost == machines_lost
