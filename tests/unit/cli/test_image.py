"""`diegod image …` retains images that are in use, and reports which workloads use them."""

import json

import pytest

from diegod.v1 import image_pb2 as api
from diegod.v1.cluster_pb2 import GetVersionReply
from diegod.v1.disk_pb2 import PruneDisksReply
from diegod.v1.imported_image_pb2 import ListImportedImagesReply
from tests.unit.cli.conftest import Run
from tests.unit.cli.records import a_cached_image
from tests.unit.client.fake_cluster import FakeCluster

WEB = [api.ImageUser(instance_guid=f"i-{n}", process_guid="web", index=n) for n in range(5)]


@pytest.fixture
def cells(cluster: FakeCluster) -> FakeCluster:
    used, free = a_cached_image("cell-1", *WEB), a_cached_image("cell-2")
    other = api.CachedImage(cell_id="cell-1", digest=f"sha256:{'6' * 64}", size_bytes=1)
    silent = api.UnheardCell(cell_id="cell-3", reason="it is gone")
    cluster.calls = {
        "ImportedImageService/List": ListImportedImagesReply(),
        "ClusterService/GetVersion": GetVersionReply(),
        "DiskService/Prune": PruneDisksReply(cells=[{"cell_id": "c3", "error": "is down"}]),
        "ImageService/ListCached": api.ListCachedImagesReply(
            images=[used, free, other], unheard=[silent]
        ),
        "ImageService/RemoveCached": lambda request: api.RemoveCachedImagesReply(
            removed=[each for each in (free, other) if each.digest in request.digests],
            in_use=[each for each in (used,) if each.digest in request.digests],
        ),
    }
    return cluster


def test_rm_reports_the_cells_and_instances_that_still_use_an_image(
    cells: FakeCluster, run: Run
) -> None:
    result = run("image", "rm", "nginx:1.27")
    assert result.status == 4
    assert result.err == (
        "cell cell-3 did not respond: it is gone\n"
        "removed docker://nginx:1.27 from cell-2 (62 MB)\n"
        "docker://nginx:1.27 is in use on cell-1 by web/0, web/1, web/2 and 2 more\n"
        "diegod: images that are in use were not removed. For details: diegod image show IMAGE\n"
    )


@pytest.mark.parametrize("ref", ["66666666", f"sha256:{'6' * 64}"])
def test_rm_accepts_an_image_digest(ref: str, cells: FakeCluster, run: Run) -> None:
    assert run("image", "rm", ref, "--cell", "cell-1").status == 0
    (request,) = cells.asked("ImageService/RemoveCached")
    assert (request.cell_id, request.digests) == ("cell-1", [f"sha256:{'6' * 64}"])


@pytest.mark.parametrize("ref", ["nginx", "nginx:2", "7777777", "ngin"])
def test_rm_of_an_unknown_image_exits_with_3(ref: str, cells: FakeCluster, run: Run) -> None:
    assert run("image", "rm", ref).status == 3
    assert not cells.asked("ImageService/RemoveCached")


def test_prune_removes_unused_images(cells: FakeCluster, run: Run) -> None:
    result = run("image", "prune", "-o", "json")
    assert result.status == 0
    removed = [json.loads(line)["cell_id"] for line in result.text.splitlines()]
    assert removed == ["cell-1", "cell-2"]
    assert "unused builds remain on cell c3: is down" in result.err


def test_pull_prints_each_step_once_and_fails_if_a_cell_fails(
    cluster: FakeCluster, run: Run
) -> None:
    half = api.PullImageReply(cell_id="cell-1", bytes_done=4_000_000, bytes_total=8_000_000)
    cluster.streams = {
        "ImageService/Pull": [
            *(half, half),
            api.PullImageReply(cell_id="cell-2", ended=True, error="docker://nginx: no room"),
            api.PullImageReply(cell_id="cell-1", ended=True, digest="sha256:1"),
        ]
    }
    result = run("image", "pull", "nginx")
    assert result.status == 1
    assert result.err == (
        "  cell-1  is pulling docker://nginx: 4 of 8 MB\n"
        "  cell-2  docker://nginx: no room\n"
        "  cell-1  pulled docker://nginx\n"
        "diegod: the pull failed on 1 of 2 cells\n"
    )
    assert cluster.asked("ImageService/Pull")[0].image == "docker://nginx"
