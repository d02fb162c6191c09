"""An instance that exits with status 0, under each `on_success` policy."""

from pathlib import Path

import pytest

from diegod.internal.v1 import command_pb2 as c
from diegod.v1.lrp_pb2 import ControlLrpRequest
from diegod.v1.record_pb2 import ActualLrp
from tests.unit.raftbbs.core.lrps.test_instances import created, repair, running
from tests.unit.raftbbs.core.replica_board import ReplicaBoard, an_lrp


def board_with(directory: Path, on_success: str) -> ReplicaBoard:
    board = ReplicaBoard.open(directory).with_brain().with_cell("c1")
    lrp = an_lrp(instances=1)
    lrp.crash_policy.on_success = lrp.crash_policy.OnSuccess.Value(on_success)
    assert not board.say(
        "user/ann", desire_lrp=c.DesireLrp(desired_lrp=lrp, definition=b"1")
    ).reason
    return board


def exited(board: ReplicaBoard, row: ActualLrp, *, succeeded: bool = True) -> ActualLrp:
    crash = c.CrashInstance(instance_guid=row.instance_guid, succeeded=succeeded)
    return board.say("cell/c1", crash_instance=crash).actual_lrp


@pytest.mark.parametrize(
    ("on_success", "succeeded", "finished"),
    [("FINISH", True, True), ("FINISH", False, False), ("CRASH", True, False)],
)
def test_only_a_successful_exit_under_the_finish_policy_is_final(
    tmp_path: Path, on_success: str, succeeded: bool, finished: bool
) -> None:
    board = board_with(tmp_path, on_success)
    row = exited(board, running(board), succeeded=succeeded)
    assert (row.state, row.finished, row.crash_count) == (ActualLrp.CRASHED, finished, not finished)
    assert bool(repair(board, "unclaim_instance", row).reason) == finished


def test_a_finished_instance_cancels_a_replacement_that_has_not_started(tmp_path: Path) -> None:
    board = board_with(tmp_path, "FINISH")
    row = running(board)
    assert not repair(board, "evacuate_instance", row).reason
    created(board)
    exited(board, row)
    (left,) = board.state().instances("web")
    assert (left.instance_guid, left.finished) == (row.instance_guid, True)
    assert left.presence == ActualLrp.ORDINARY


def test_start_removes_a_finished_instance_so_that_it_runs_again(tmp_path: Path) -> None:
    board = board_with(tmp_path, "FINISH")
    exited(board, running(board))
    start = c.ControlLrp(process_guid="web", verb=ControlLrpRequest.START)
    assert board.say("user/ann", control_lrp=start).desired_lrp.process_guid == "web"
    assert not board.state().instances("web")
