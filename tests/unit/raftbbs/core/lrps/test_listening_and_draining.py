"""The BBS stores open ports, why a start is slow, and `may_finish_requests`."""

from pathlib import Path

import pytest

from diegod.internal.v1 import command_pb2 as c
from diegod.v1.record_pb2 import ActualLrp, DesiredLrp, Listening
from tests.unit.raftbbs.core.lrps.test_finished import board_with, exited
from tests.unit.raftbbs.core.lrps.test_instances import placed, repair, running
from tests.unit.raftbbs.core.replica_board import ReplicaBoard, an_lrp


def test_open_ports_are_stored(tmp_path: Path) -> None:
    board = board_with(tmp_path, "CRASH")
    row = running(board)
    start = c.StartInstance(instance_guid=row.instance_guid, listening=Listening(open_ports=[80]))
    stored = board.say("cell/c1", start_instance=start).actual_lrp
    assert stored.listening.open_ports == [80]
    assert not exited(board, row).HasField("listening")


def test_the_reason_for_a_slow_start_is_stored(tmp_path: Path) -> None:
    board = board_with(tmp_path, "CRASH")
    guid = placed(board).instance_guid
    board.say("cell/c1", claim_instance=c.ClaimInstance(instance_guid=guid))
    report = c.ReportAddress(instance_guid=guid, unready_reason="refused")
    board.say("cell/c1", report_address=report)
    stored = board.state().actual_lrp(guid)
    assert stored is not None
    assert stored.state == ActualLrp.CLAIMED
    assert stored.unready_reason == "refused"
    started = board.say("cell/c1", start_instance=c.StartInstance(instance_guid=guid)).actual_lrp
    assert started.unready_reason == ""


def test_a_stopping_instance_may_finish_its_requests(tmp_path: Path) -> None:
    board = board_with(tmp_path, "CRASH")
    start = c.StartInstance(instance_guid=running(board).instance_guid, routable=False)
    row = board.say("cell/c1", start_instance=start).actual_lrp
    stored = repair(board, "retire_instance", row).actual_lrp
    assert (stored.stopping, stored.may_finish_requests) == (True, True)


@pytest.mark.parametrize(
    ("fields", "cluster_format", "pauses"),
    [
        ({"automatic_hostname": True}, 8, True),
        ({"routes": {"http": [{"hostname": "a.test", "path": "/", "port": 80}]}}, 8, True),
        ({"routes": {"tcp": [{"external_port": 80, "port": 80}]}}, 8, True),
        ({"routes": {"tcp": [{"external_port": 5432, "port": 80}]}}, 8, False),
        ({"automatic_hostname": True}, 7, False),
    ],
)
def test_the_only_instance_of_a_site_pauses_its_requests(
    tmp_path: Path, fields: dict[str, object], cluster_format: int, pauses: bool
) -> None:
    board = ReplicaBoard.open(tmp_path, cluster_format=cluster_format).with_brain().with_cell("c1")
    lrp = an_lrp(instances=1)
    lrp.MergeFrom(DesiredLrp(update={"order": "STOP_FIRST"}, **fields))
    board.say("user/ann", desire_lrp=c.DesireLrp(desired_lrp=lrp, definition=b"1"))
    stored = repair(board, "retire_instance", running(board)).actual_lrp
    assert (stored.stopping, stored.may_finish_requests) == (True, False)
    assert stored.pauses_requests is pauses
