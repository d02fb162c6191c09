"""`diegod volume move` reports how much has been copied, and why it cannot continue."""

import pytest

from diegod.cli.volume import moving
from diegod.v1.record_pb2 import Volume, VolumeFolder
from diegod.v1.volume_pb2 import ListVolumesReply, ListVolumesRequest, MoveVolumeReply
from tests.unit.cli.conftest import Run
from tests.unit.cli.records import the_lrp
from tests.unit.client.fake_cluster import FakeCluster


def test_without_a_terminal_progress_is_printed_every_ten_percent(
    run: Run, cluster: FakeCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    copied_mb = [0, 10, 250, 260, 1999]

    def listed(request: ListVolumesRequest) -> ListVolumesReply:
        reply = ListVolumesReply()
        folder = VolumeFolder(cell_id="c1", moving_to="c2")
        folders = [folder if copied_mb else VolumeFolder(cell_id="c2")]
        status = reply.volumes.add(volume=Volume(name="data", folders=folders))
        if request.with_moves and copied_mb:
            status.moves.add(bytes_done=copied_mb.pop(0) * 10**6, bytes_total=2 * 10**9)
        return reply

    monkeypatch.setattr(moving, "_LOOK_EVERY_S", 0)
    cluster.calls = {"VolumeService/List": listed, "VolumeService/Move": MoveVolumeReply()}
    done = run("volume", "move", "data", "c2")
    assert (done.status, done.err.splitlines()) == (
        0,
        [
            "volume data: 250 of 2000 MB copied (12 %)",
            "volume data: 1999 of 2000 MB copied (99 %)",
            "volume data is on c2",
        ],
    )


def test_a_move_for_which_the_cluster_stops_no_instance_is_reported(run, cluster):
    before = Volume(name="data", folders=[VolumeFolder(cell_id="c1")])
    after = Volume(name="data", folders=[VolumeFolder(cell_id="c1", moving_to="c2")])
    cluster.calls = {
        "VolumeService/List": ListVolumesReply(volumes=[{"volume": before, "lrps": ["web"]}]),
        "VolumeService/Move": MoveVolumeReply(volume=after),
        "LrpService/Get": the_lrp(),
    }
    done = run("volume", "move", "data", "c2", "--yes")
    assert (done.status, "no brain is active to stop web" in done.err) == (1, True)
