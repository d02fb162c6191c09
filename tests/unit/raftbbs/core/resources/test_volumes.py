"""Volumes: which cell may use which directory, and how data is deleted or abandoned."""

from pathlib import Path

import pytest

from diegod.internal.v1 import command_pb2 as c
from diegod.models.definitions.volume_locations import generation_of
from diegod.v1.record_pb2 import Cell, PlacementNeeds, Volume, VolumeUse
from tests.unit.raftbbs.core.lrp_scenario import Web
from tests.unit.raftbbs.core.replica_board import ReplicaBoard


@pytest.fixture
def board(tmp_path: Path) -> ReplicaBoard:
    return ReplicaBoard.open(tmp_path).with_brain().with_cell("c1").with_cell("c2")


def create(board: ReplicaBoard, **fields: object) -> c.Outcome:
    given: dict[str, object] = {"name": "data", "domain": "default", "size_mb": 9} | fields
    volume = Volume(**given)  # type: ignore[arg-type]
    return board.say("user/ann", create_volume=c.CreateVolume(volume=volume))


def use(
    board: ReplicaBoard, cell: str = "c1", folder: str = "", index: int = 0, domain: str = "default"
) -> c.Outcome:
    command = c.UseVolume(name="data", index=index, work_domain=domain, folder_id=folder)
    return board.say(f"cell/{cell}", use_volume=command)


def remove(board: ReplicaBoard, accept_loss: bool = False) -> str:
    command = c.RemoveVolume(name="data", accept_loss=accept_loss)
    return board.say("user/ann", remove_volume=command).reason


def drop(board: ReplicaBoard, cell: str, folder: str) -> str:
    command = c.DropVolumeFolder(name="data", folder_id=folder)
    return board.say(f"cell/{cell}", drop_volume_folder=command).reason


def lose(board: ReplicaBoard, cell_id: str) -> None:
    board.say("bbs/m1", expire_cell=c.ExpireCell(cell_id=cell_id, incarnation=1))


def test_creating_an_identical_volume_again_succeeds(board: ReplicaBoard) -> None:
    first = create(board)
    assert first.volume.volume_id == first.revision
    assert create(board).unchanged
    assert create(board, size_mb=10).reason == "ResourceExists"
    assert create(board, name="other", cell_id="c9").reason == "ResourceNotFound"


def test_the_first_use_determines_the_cell_and_the_directory(board: ReplicaBoard) -> None:
    create(board)
    asked = use(board)
    assert asked.unchanged
    assert not asked.volume.folders
    begun = use(board, folder="f1").volume.folders[0]
    assert (begun.cell_id, begun.folder_id) == ("c1", "f1")
    assert use(board, folder="f2").volume.folders[0].folder_id == "f1"
    elsewhere = use(board, "c2", "f3")
    assert (elsewhere.reason, elsewhere.message) == (
        "ResourceConflict",
        "volume data is on cell c1",
    )
    assert not use(board, "c2", "f3", index=1).reason, "each index has its own"


def test_a_volume_is_usable_only_on_its_requested_cell_and_in_its_domain(
    board: ReplicaBoard,
) -> None:
    create(board, cell_id="c2")
    assert use(board, "c1", "f1").reason == "ResourceConflict"
    assert use(board, "c2", "f1", domain="shop").reason == "PermissionDenied"
    assert not use(board, "c2", "f1").reason


def test_a_volume_is_removed_once_its_cells_delete_its_last_directory(board: ReplicaBoard) -> None:
    create(board, disposable=True)
    use(board, "c1", "f1")
    use(board, "c2", "f2", index=1)
    assert drop(board, "c1", "f1") == "ResourceNotFound", "nobody has removed it"
    assert not remove(board)
    assert use(board, "c1").reason == "ResourceNotFound"
    assert create(board).reason == "ResourceConflict"
    drop(board, "c1", "f1")
    assert board.state().volume("data") is not None
    drop(board, "c2", "f2")
    assert board.state().volume("data") is None
    assert create(board, disposable=True).volume.volume_id > 0
    use(board, "c1", "f3")
    remove(board)
    assert not remove(board, accept_loss=True), "its cell may never say that it has deleted it"
    assert board.state().volume("data") is None


def test_only_a_user_can_abandon_data_on_a_missing_cell(board: ReplicaBoard) -> None:
    create(board)
    use(board, "c1", "f1")
    lose(board, "c1")
    assert remove(board) == "ResourceConflict"
    assert not remove(board, accept_loss=True)
    assert board.state().volume("data") is None


def test_only_a_user_can_abandon_data_that_a_cell_has_lost(board: ReplicaBoard) -> None:
    create(board)
    use(board, "c1", "f1")
    for lost in (True, False, True):
        command = c.UseVolume(name="data", work_domain="default", folder_id="f1", lost=lost)
        said = board.say("cell/c1", use_volume=command)
        assert (said.unchanged, said.volume.folders[0].lost) == (False, lost)
    assert remove(board) == "ResourceConflict"
    assert not remove(board, accept_loss=True)
    assert board.state().volume("data") is None


def move(board: ReplicaBoard, cell: str, index: int = 0) -> c.Outcome:
    command = c.MoveVolume(name="data", index=index, cell_id=cell)
    return board.say("user/ann", move_volume=command)


def take(board: ReplicaBoard, cell: str, asked: int, **fields: str) -> c.Outcome:
    given = {"folder_id": "f2", "copied_from": "f1"} | fields
    command = c.TakeVolumeFolder(name="data", move=asked, **given)  # type: ignore[arg-type]
    return board.say(f"cell/{cell}", take_volume_folder=command)


def test_a_moving_volume_stays_on_its_source_until_the_target_has_the_data(
    board: ReplicaBoard,
) -> None:
    create(board, cell_id="c1")
    use(board, "c1", "f1")
    asked = move(board, "c2").volume.folders[0].move
    assert move(board, "c2").unchanged
    assert use(board, "c1").message == "volume data is being moved to cell c2"
    assert use(board, "c2").reason == "ResourceConflict"
    assert take(board, "c1", asked).reason == "ResourceConflict"
    told = take(board, "c2", asked, problem="no room").volume.folders[0]
    assert (told.cell_id, told.move_problem) == ("c1", "no room")
    assert take(board, "c2", asked, problem="no room").unchanged
    taken = take(board, "c2", asked).volume
    assert (taken.cell_id, taken.folders[0].cell_id, taken.folders[0].moving_to) == ("c2", "c2", "")
    assert take(board, "c2", asked).unchanged
    assert use(board, "c1").message == "volume data is on cell c2"
    assert not use(board, "c2", "f2").reason


def test_moves_keep_the_generation(tmp_path: Path) -> None:
    board = ReplicaBoard.open(tmp_path)
    board = board.with_cell("c1").with_cell("c2")
    create(board)
    use(board, "c1", "f1")
    take(board, "c2", move(board, "c2").volume.folders[0].move)
    asked = move(board, "c1").volume.folders[0].move
    [folder] = take(board, "c1", asked, folder_id="f3", copied_from="f2").volume.folders
    assert (folder.folder_id, generation_of(folder)) == ("f3", "f1")


def test_the_copy_from_a_cancelled_move_is_rejected(board: ReplicaBoard) -> None:
    create(board)
    use(board, "c1", "f1")
    asked = move(board, "c2").volume.folders[0].move
    assert not move(board, "c1").volume.folders[0].moving_to
    assert take(board, "c2", asked).reason == "ResourceConflict"
    assert not use(board, "c1").reason
    assert move(board, "c9").reason == "CellMissing"
    lose(board, "c1")
    assert move(board, "c2").reason == "ResourceConflict"


def test_a_bbs_restored_from_before_a_move_finds_the_moved_data(board: ReplicaBoard) -> None:
    """The source cell has deleted the moved data, and reports it as lost."""
    create(board)
    use(board, "c1", "f1")
    assert take(board, "c2", 7).reason == "ResourceConflict"
    command = c.UseVolume(name="data", work_domain="default", folder_id="f1", lost=True)
    board.say("cell/c1", use_volume=command)
    assert take(board, "c2", 7).volume.folders[0].cell_id == "c2"


def test_moving_a_volume_without_data_only_reassigns_its_cell(board: ReplicaBoard) -> None:
    create(board)
    assert move(board, "c2").volume.cell_id == "c2"
    assert move(board, "c2").unchanged


def test_two_instances_of_an_index_never_use_a_volume_concurrently(board: ReplicaBoard) -> None:
    """The brain may not have seen yet that the first instance's cell has returned."""
    web = Web(board)
    needs = PlacementNeeds(volumes=[VolumeUse(volume="data", written=True)])
    web.desire(b"1", instances=1, needs=needs)

    def made() -> str:
        create = c.CreateInstance(
            process_guid="web", index=0, desired_revision=web.row().provenance.revision
        )
        return board.say("brain/b1", create_instance=create).actual_lrp.instance_guid

    def placed(guid: str, incarnation: int) -> str:
        row = board.state().actual_lrp(guid)
        assert row is not None
        place = c.PlaceInstance(
            instance_guid=guid,
            row_revision=row.provenance.revision,
            cell_id="c1",
            cell_incarnation=incarnation,
        )
        return board.say("brain/b1", place_instance=place).message

    first = made()
    assert not placed(first, 1)
    board.say("cell/c1", claim_instance=c.ClaimInstance(instance_guid=first))
    board.say("cell/c1", start_instance=c.StartInstance(instance_guid=first, routable=True))
    lose(board, "c1")
    row = board.state().actual_lrp(first)
    assert row is not None
    suspect = c.SuspectInstance(instance_guid=first, row_revision=row.provenance.revision)
    assert not board.say("brain/b1", suspect_instance=suspect).reason
    second = made()
    board.say("cell/c1", register_cell=c.RegisterCell(cell=Cell(cell_id="c1")))
    assert "may still be writing" in placed(second, 2)


def give_up(board: ReplicaBoard, index: int) -> c.Outcome:
    command = c.GiveUpVolumeFolder(name="data", index=index)
    return board.say("user/ann", give_up_volume_folder=command)


def test_one_lost_directory_can_be_abandoned_without_the_others(board: ReplicaBoard) -> None:
    create(board, cell_id="c1")
    use(board, "c1", "f0")
    use(board, "c1", "f1", index=1)
    asked = move(board, "c2").volume.folders[0].move
    take(board, "c2", asked, copied_from="f0")
    assert [give_up(board, each).reason for each in (0, 2)] == [
        "ResourceConflict",
        "ResourceNotFound",
    ]
    lose(board, "c2")
    volume = give_up(board, 0).volume
    assert [each.folder_id for each in volume.folders] == ["f1"]
    assert (volume.given_up_indexes, volume.removing) == ([0], False)
    assert not use(board, "c1", "f3").reason, "the volume is not tied to the missing cell"


def test_origin_and_partner_are_recorded(tmp_path: Path) -> None:
    board = ReplicaBoard.open(tmp_path)
    create(board, name="old")
    for name in ("new", "old"):
        volume = create(board, name=name, origin=Volume.BIND_MOUNT, placed_with="other").volume
        assert (volume.origin, volume.placed_with) == (Volume.BIND_MOUNT, "other")
        assert create(board, name=name, origin=Volume.ANONYMOUS).unchanged
