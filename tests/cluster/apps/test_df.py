"""`diegod df` and the commands that it prints, after real pushes."""

import asyncio
import os
import shlex
from pathlib import Path

import pytest

from diegod.cli.terminal.errors import FAILED, NOT_FOUND, REFUSED, USAGE
from diegod.models.limits import APP_RELEASES_KEPT
from tests.cluster.pushed_app import GATE, WAIT_S, PushedApp, push_cluster
from tests.cluster.waiting import until
from tests.images.packing import run

pytestmark = [pytest.mark.long, pytest.mark.root, pytest.mark.timeout(900)]

MB = 1 << 20


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with push_cluster(tmp_path_factory.mktemp("df")) as cluster:
        yield cluster


@pytest.fixture
def app(cluster, tmp_path):
    app = PushedApp(cluster, tmp_path / "big")
    yield app
    app.remove()


def disks(terminal):
    return terminal.run("df", "-o", "json").succeeded().records


def parts(terminal, *kinds):
    return [part for disk in disks(terminal) for part in disk["parts"] if part["kind"] in kinds]


def total_mb(parts, field="size_bytes"):
    return sum(each[field] for each in parts) / MB


def du_mb(dev, cell="cell-*"):
    directories = map(str, Path(dev.directory).glob(f"parts/{cell}/data"))
    return int(run("du", "-skxc", *directories).split()[-2]) / 1024


def paste(terminal, parts):
    for command in sorted({each["command"] for each in parts} - {""}):
        terminal.run(*shlex.split(command)[1:]).succeeded()


def test_prune_frees_old_releases_and_removed_apps_at_once(cluster, app):
    dev = cluster.dev
    for number in range(1, 27):
        app.set_version(str(number))
        (app.directory / "f.bin").write_bytes(os.urandom(5 * MB))
        app.push("-n", "0").succeeded()

    async def are_copied():
        async with dev.client() as client:
            images = (await client.imported_images.overview(with_layers=True)).images
        return all(len(each.cell_ids) == 2 for each in images)

    until("no copy is in progress", lambda: asyncio.run(are_copied()), WAIT_S)
    for disk in disks(dev):
        assert total_mb(disk["parts"]) == pytest.approx(du_mb(dev, disk["cell_id"]), abs=1)

    before_mb, shown = du_mb(dev), parts(app, "IMAGES", "RELEASES")
    paste(app, shown)
    assert before_mb - du_mb(dev) == pytest.approx(total_mb(shown, "reclaimable_bytes"), abs=1)
    # Two cells store each retained release, and the last source.
    retained_mb = 2 * 5 * (APP_RELEASES_KEPT + 1)
    assert total_mb(parts(app, "RELEASES")) == pytest.approx(retained_mb, abs=3)
    app.run("app", "rollback", "big", "--to", "7").succeeded()
    app.run("app", "scale", "big", "web=1").succeeded()
    app.run("image", "prune").succeeded()
    until("the oldest release responds", lambda: app.response() == "7")

    app.run("app", "rm", "big", "--yes").succeeded()
    app.run("image", "prune").succeeded()
    assert total_mb(parts(app, "RELEASES")) < 1


def test_a_build_survives_a_prune_and_then_its_cache_and_log_are_freed(cluster, app):
    dev, fill = cluster.dev, "head -c 3000000 /dev/urandom >/diegod/cache/f; seq 60000"
    app.set_version("one", before=f"{fill}; {GATE}; test -s /diegod/cache/f")
    with app.pushing() as push:
        push.await_output("1st gate")
        dev.run("image", "prune").succeeded()
        dev.run("df", "--prune", "logs", "--prune", "build-caches").succeeded()
        app.open_gate()
        push.await_exit(0)
    for kind in ("BUILD_CACHES", "LOGS"):
        assert {each["command"] for each in parts(app, kind)} == {""}
        assert app.run("df", "--prune", kind.lower().replace("_", "-")).status == REFUSED
        shown = parts(dev, kind)
        assert total_mb(shown, "reclaimable_bytes") > 2
        paste(dev, shown)
        assert total_mb(parts(dev, kind)) < 0.2
    assert app.response() == "one"


def test_only_the_users_of_a_volume_see_its_name(cluster):
    dev = cluster.dev
    dev.run("volume", "create", "ledger").succeeded()
    write = "head -c 3000000 /dev/urandom >/data/f; truncate -s 100M /data/sparse"
    dev.run("task", "run", "-v", "ledger:/data", "--", "sh", "-c", write).succeeded()
    assert "diegod volume rm ledger" in dev.run("df").succeeded().out
    assert "ledger" not in str(disks(cluster.operator))
    assert total_mb(parts(cluster.operator, "VOLUMES")) == pytest.approx(3, abs=0.5)
    paste(dev, parts(dev, "VOLUMES"))
    assert total_mb(parts(dev, "VOLUMES")) < 1
    assert "ledger" not in str(disks(cluster.operator))
    assert total_mb(parts(cluster.operator, "SET_ASIDE_VOLUMES"), "reclaimable_bytes") == 0
    paste(dev, parts(dev, "SET_ASIDE_VOLUMES"))
    until("the data is deleted", lambda: not parts(dev, "SET_ASIDE_VOLUMES"), WAIT_S)


def test_a_missing_cell_has_a_notice_and_no_sizes(cluster):
    dev = cluster.dev
    assert dev.run("df", "--cell", "nowhere").status == NOT_FOUND
    assert dev.run("df", "--prune", "volumes").status == USAGE
    dev.run("dev", "kill", "cell-2").succeeded()
    try:
        done = dev.run("df", "-q", "-o", "json")
    finally:
        dev.run("dev", "start", "cell-2").succeeded()
    assert (done.status, "cell-2" in done.err) == (FAILED, True)
    assert [each["free_bytes"] is None for each in done.records] == [False, True]
