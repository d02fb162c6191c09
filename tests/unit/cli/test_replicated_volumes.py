"""The `volume` commands and `cell drain`, for replicated volumes."""

import pytest

from diegod.cli.terminal.errors import FAILED, NOT_FOUND, REFUSED, USAGE
from diegod.cli.volume import failover, moving
from diegod.dashboard.replication_rows import replication_row
from diegod.deploy.waiting import volume_conversion
from diegod.deploy.waiting.drain_progress import Drain, Look
from diegod.models.definitions.features import REPLICATED_VOLUMES
from diegod.models.errors import Reason
from diegod.v1 import volume_pb2 as api
from diegod.v1.cell_pb2 import CellStatus, ListCellsReply
from diegod.v1.cluster_pb2 import GetBbsStatusReply
from diegod.v1.lrp_pb2 import GetLrpReply
from diegod.v1.record_pb2 import Cell, Volume, VolumeReplica
from diegod.v1.task_pb2 import ListSchedulesReply
from tests.unit.cli.conftest import Run
from tests.unit.cli.records import NOW, ago
from tests.unit.client.fake_cluster import FakeCluster
from tests.unit.replicated_volumes import (
    COMPLETE_UNTIL,
    failed_over,
    failing_over,
    plain,
    replicated,
)


@pytest.fixture(autouse=True)
def no_pauses(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(volume_conversion, "_POLL_S", 0)
    monkeypatch.setattr(failover, "_POLL_S", 0)
    monkeypatch.setattr(moving, "_LOOK_EVERY_S", 0)


def serve(cluster: FakeCluster, *states: Volume, present: str = "c1 c2") -> None:
    """Make each List call return the next state. The last state repeats."""
    remaining = iter(states)

    def listed(request: api.ListVolumesRequest) -> api.ListVolumesReply:
        status = api.VolumeStatus(volume=next(remaining, states[-1]), lrps=["db"])
        folder = status.volume.folders[0]
        if folder.cell_id not in present:
            status.absent_cells.append(folder.cell_id)
        elif request.with_lag:
            lags = [{"cell_id": r.cell_id, "lag_ms": 1500} for r in folder.replication.replicas]
            status.replication.add(path="/pool/live", replicas=lags)
        return api.ListVolumesReply(volumes=[status])

    cells = [
        CellStatus(cell=Cell(cell_id=each, state=Cell.PRESENT, features=[REPLICATED_VOLUMES]))
        for each in present.split()
    ]
    cluster.streams = {
        "CellService/List": [ListCellsReply(cells=cells)],
        "TaskScheduleService/List": [ListSchedulesReply()],
    }
    cluster.calls = {
        "ClusterService/GetBbsStatus": GetBbsStatusReply(cluster_format=4),
        "LrpService/Get": GetLrpReply(),
        "VolumeService/List": listed,
        "VolumeService/Create": api.CreateVolumeReply(volume=states[0]),
        "VolumeService/Update": api.UpdateVolumeReply(volume=plain(2)),
        "VolumeService/Move": api.MoveVolumeReply(),
        "VolumeService/Remove": api.RemoveVolumeReply(),
        "VolumeService/AcceptLoss": api.AcceptVolumeLossReply(),
        "VolumeService/Discard": api.DiscardSetAsideReply(volume=states[0]),
    }


def test_create_has_a_default_size_and_warns_of_too_few_cells(run: Run, cluster: FakeCluster):
    serve(cluster, replicated(), present="c1")
    done = run("volume", "create", "data", "--replicas", "2", "--max-loss", "1m")
    [request] = cluster.asked("VolumeService/Create")
    assert (done.status, request.size_mb, request.replicas, request.max_loss_ms) == (
        0,
        1024,
        2,
        60_000,
    )
    assert "size is limited to" in done.err
    assert "only 1 can store" in done.err


@pytest.mark.parametrize(
    "arguments",
    [
        "create data --replicas 6",
        "create data --size 9 --max-loss 1m",
        "create data --replicas 2 --max-loss 0",
        "update data",
        "update data --size 0",
        "update data --replicas 0",
        "update data --max-loss 19s",
        "update data --max-loss 9999h",
    ],
)
def test_invalid_options_send_nothing(run: Run, cluster: FakeCluster, arguments: str):
    assert (run("volume", *arguments.split()).status, cluster.requests) == (USAGE, [])


@pytest.mark.parametrize(
    ("last", "status", "text"),
    [
        (replicated(), 0, "updated"),
        (replicated(used_mb=33), 0, "uses 33 of 64 MB"),
        (plain(2, "disk full"), FAILED, "disk full"),
        (plain(), FAILED, "cancelled"),
    ],
)
def test_update_waits_for_the_conversion(
    run: Run, cluster: FakeCluster, last: Volume, status: int, text: str
):
    serve(cluster, plain(), plain(2), plain(2), last)
    done = run("volume", "update", "data", "--replicas", "2")
    assert (done.status, text in done.err) == (status, True)


def test_ls_and_show_report_the_copies(run: Run, cluster: FakeCluster):
    serve(cluster, plain())
    assert "COPIES" not in run("volume", "ls", "-o", "wide").text
    serve(cluster, replicated(), present="c1")
    assert run("volume", "ls").text.split()[-4:] == ["1/2", "1.5", "s", "db"]
    serve(cluster, failed_over(NOW))
    shown = run("volume", "show", "data").text
    for text in ("2/2", "lag 1.5 s", "generation   7", "/pool/live", COMPLETE_UNTIL, "/pool/aside"):
        assert text in shown


def test_failover_changes_nothing_without_accept_loss(run: Run, cluster: FakeCluster):
    serve(cluster, *[failing_over(NOW)] * 2, failing_over(NOW, 90_000), present="c2")
    done = run("volume", "failover", "data")
    assert (done.status, cluster.asked("VolumeService/AcceptLoss")) == (FAILED, [])
    assert "up to 90 s" in done.err


@pytest.mark.parametrize(
    ("last", "status"), [(failed_over(NOW), 0), (failing_over(NOW, 500_000), FAILED)]
)
def test_failover_accepts_only_the_loss_that_it_reported(
    run: Run, cluster: FakeCluster, last: Volume, status: int
):
    serve(cluster, *[failing_over(NOW, 90_000)] * 2, last, present="c2")
    assert run("volume", "failover", "data", "--accept-loss").status == status
    assert [each.loss_ms for each in cluster.asked("VolumeService/AcceptLoss")] == [90_000]


@pytest.mark.parametrize(
    ("command", "volume", "present", "hint"),
    [
        ("failover", replicated(), "c1 c2", "move"),
        ("failover", plain(), "c1 c2", "update"),
        ("failover", replicated(VolumeReplica.COPYING), "c2", "recover"),
        ("recover", failing_over(NOW, 90_000), "c2", "failover"),
        ("rm", failing_over(NOW, 90_000), "c2", "failover"),
    ],
)
def test_the_wrong_volume_command_suggests_the_right_one(
    run: Run, cluster: FakeCluster, command: str, volume: Volume, present: str, hint: str
):
    serve(cluster, volume, present=present)
    done = run("volume", command, "data")
    assert (done.status, f"diegod volume {hint} data" in done.err) == (REFUSED, True)


def test_set_aside_data_is_never_deleted_silently(run: Run, cluster: FakeCluster):
    serve(cluster, failed_over(NOW))
    assert run("volume", "discard", "data", "6").status == NOT_FOUND
    assert run("volume", "discard", "data", "6-ab").status == 0
    assert [each.id for each in cluster.asked("VolumeService/Discard")] == ["6-ab"]
    assert "set-aside data on c1" in run("volume", "rm", "data").err


def test_a_move_stops_no_lrp_and_is_not_confused_with_a_failover(run: Run, cluster: FakeCluster):
    copying, moved = replicated(), replicated()
    copying.folders[0].moving_to = moved.folders[0].cell_id = "c2"
    for last, status in ((moved, 0), (failed_over(NOW), FAILED), (replicated(), FAILED)):
        serve(cluster, replicated(), copying, last)
        assert run("volume", "move", "data", "c2").status == status
    assert cluster.asked("LrpService/Control") == []


@pytest.mark.parametrize(
    ("cell_id", "targets", "left_s", "status"),
    [("c1", ["c2"], 9, None), ("c1", ["c2"], 0, FAILED), ("c1", [], 9, 0), ("c2", ["c1"], 9, 0)],
)
def test_a_drain_waits_for_a_primary_that_can_move(
    cell_id: str, targets: list[str], left_s: int, status: int | None
):
    cell = Cell(cell_id=cell_id, state=Cell.PRESENT, drain={"deadline_at": ago(-left_s)})
    look = Look(
        CellStatus(cell=cell), [], [], [], replicated=[replicated()], volume_targets=targets
    )
    verdict = Drain().verdict(look, NOW)
    assert (verdict and int(verdict.failure is Reason.FAILED)) == status
    assert verdict is None or ("volume data" in verdict.message) == (cell_id == "c1")


def test_the_dashboard_lists_each_copy():
    assert replication_row(api.VolumeStatus(volume=plain()), bool, NOW) is None
    row = replication_row(api.VolumeStatus(volume=failed_over(NOW)), {"c2"}.__contains__, NOW)
    assert [(each["cell"], each["state"]) for each in row["locations"]] == [
        ("c2", "current"),
        ("c1", "missing"),
    ]
    assert (row["copies"], len(row["problems"]), len(row["set_aside"])) == ("1/2", 1, 1)
