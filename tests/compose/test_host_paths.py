"""Grants and absolute bind mounts, with real containers on two cells."""

import shlex
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.cluster.dev import Dev, add_operator, dev_cluster
from tests.cluster.terminal import Done, new_terminal
from tests.cluster.waiting import until
from tests.cluster.workloads.test_lrps import ps
from tests.images.packing import run

pytestmark = [pytest.mark.root, pytest.mark.cluster]

COMPOSE = """\
name: {name}
services:
  app:
    image: box:1
    command: [/bin/busybox, sleep, "3600"]
    stop_grace_period: 1s
    volumes: {volumes}
"""
#: A bind mount of a small local file, as an earlier release stored it.
EARLIER = """\
kind: lrp
process_guid: app
domain: old
rootfs: docker://box:1
action: {run: {path: /bin/busybox, args: [sleep, "3600"]}}
volume_mounted_files: [{path: /app.conf, content: copied}]
"""


@pytest.fixture(scope="module")
def dev(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Dev]:
    directory = tmp_path_factory.mktemp("grants")
    (directory / "root/bin").mkdir(parents=True)
    shutil.copy(str(shutil.which("busybox")), directory / "root/bin/busybox")
    archive = str(directory / "box.tar")
    run("tar", "--create", "--file", archive, "--directory", str(directory / "root"), ".")
    with dev_cluster(new_terminal(directory / "home"), "runc", "--cells", "2") as cluster:
        cluster.run(
            "image", "import", archive, "--name", "box:1", "--cmd", "/bin/busybox"
        ).succeeded()
        yield cluster


def compose_file(directory: Path, name: str, *volumes: str) -> str:
    file = directory / "project/compose.yaml"
    file.parent.mkdir()
    file.write_text(COMPOSE.format(name=name, volumes=list(volumes)))
    return str(file)


def grant(dev: Dev, domain: str, *values: str, cell: str = "cell-1") -> None:
    dev.run("config", "set", "grants", "-d", domain, "--cell", cell, *values).succeeded()


def task(dev: Dev, domain: str, script: str, *flags: str) -> Done:
    return dev.run("task", "run", "-d", domain, *flags, "--", "sh", "-c", script)


def printed_command(done: Done) -> list[str]:
    (line,) = (each for each in done.err.splitlines() if "diegod config set" in each)
    return shlex.split(line[line.index("diegod config set") :])[1:]


def test_the_printed_grant_works_and_the_service_stays_with_its_data(
    dev: Dev, tmp_path: Path, request: pytest.FixtureRequest
) -> None:
    data, page = tmp_path / "it's new/data", tmp_path / "page.txt"
    page.write_text("one\n")
    volumes = (f"{data}:/data", f"{page}:/page.txt:ro", "/etc/localtime:/etc/localtime")
    file = compose_file(tmp_path, "site", *volumes)
    rejected = dev.run("compose", "-f", file, "up", "-d")
    assert rejected.status == 4, rejected.shown
    assert dev.run("lrp", "ls", "-d", "site", "-o", "json").records == []
    dev.run(*printed_command(rejected)).succeeded()
    dev.run("compose", "-f", file, "up", "-d").succeeded()
    page.write_text("two\n")
    script = "cat /page.txt; echo kept > /data/row; echo x > /page.txt"
    done = dev.run("exec", "-d", "site", "app/0", "--", "/bin/busybox", "ash", "-c", script)
    assert (done.out, (data / "row").read_text()) == ("two\n", "kept\n")
    assert "Read-only" in done.err

    grant(dev, "site", f"path={tmp_path}", cell="cell-2")
    dev.run("cell", "cordon", "cell-1").succeeded()
    request.addfinalizer(lambda: dev.run("cell", "uncordon", "cell-1"))
    dev.run("lrp", "retire", "-d", "site", "app/0", "--detach").succeeded()
    until("a wait for the data", lambda: str(data) in dev.run("explain", "app/0").out)
    dev.run(
        "config", "set", "path-locations", "-d", "site", "--cell", "cell-2", str(tmp_path)
    ).succeeded()
    until(
        "the moved instance",
        lambda: [(r["state"], r["cell_id"]) for r in ps(dev, "app")] == [("RUNNING", "cell-2")],
    )

    revoked = dev.run("config", "unset", "grants", "-d", "site").succeeded()
    assert "app/0 on cell-2 retains" in revoked.err
    dev.run("lrp", "retire", "-d", "site", "app/0", "--detach").succeeded()
    until("the missing grant", lambda: "lacks the grant" in dev.run("explain", "app/0").out)
    dev.run("lrp", "rm", "-d", "site", "app", "-y").succeeded()


def test_a_deployed_copy_of_a_file_remains_until_the_path_is_granted(
    dev: Dev, tmp_path: Path
) -> None:
    settings = tmp_path / "app.conf"
    settings.write_text("local\n")
    dev.run("apply", "-", given=EARLIER.encode()).succeeded()
    file = compose_file(tmp_path, "old", f"{settings}:/app.conf:ro")
    read = ("exec", "-d", "old", "app/0", "--", "/bin/busybox", "cat", "/app.conf")
    assert (
        "is copied from this machine" in dev.run("compose", "-f", file, "up", "-d").succeeded().err
    )
    settings.write_text("changed\n")
    assert dev.run(*read).out == "local\n"
    grant(dev, "old", f"path={settings}:ro")
    assert "is a path on the cell" in dev.run("compose", "-f", file, "up", "-d").succeeded().err
    settings.write_text("live\n")
    assert dev.run(*read).out == "live\n"
    dev.run("lrp", "rm", "-d", "old", "app", "-y").succeeded()


def test_a_granted_tree_excludes_the_directories_of_diegod(dev: Dev) -> None:
    home = dev.terminal.home
    inside = dev.directory.relative_to(home)
    grant(dev, "tree", f"path={home}", "path=/:ro")
    listing = "find parts/cell-1 parts/bbs-1 ca client run -mindepth 1; ls cluster.json"
    script = f"cd /h/{inside} && {listing}; touch ca/x; mv parts moved; mv ca moved"
    done = task(dev, "tree", script, "-v", f"{home}:/h")
    assert done.out == "cluster.json\n", done.shown
    assert (done.err.count("Read-only"), done.err.count("busy")) == (1, 2), done.shown
    done = task(dev, "tree", f"cd /h{dev.directory} && {listing}", "-v", "/:/h:ro")
    assert done.out == "cluster.json\n", done.shown
    done = task(dev, "tree", f"cd /h/{inside} && {listing}", "--userns", "-v", f"{home}:/h")
    assert done.out == "cluster.json\n", done.shown
    done = task(dev, "tree", "ls /h", "-v", f"{dev.directory}/ca:/h")
    assert done.status == 125
    assert "no grant includes" in done.err


def test_a_symlink_cannot_escape_a_granted_path(dev: Dev, tmp_path: Path) -> None:
    (tmp_path / "private").mkdir()
    grant(dev, "links", f"path={tmp_path}/own")
    link = f"ln -s {tmp_path}/private /own/out"
    task(dev, "links", link, "-v", f"{tmp_path}/own:/own").succeeded()
    done = task(dev, "links", "true", "-v", f"{tmp_path}/own/out/new:/x")
    assert done.status == 125
    assert "symbolic link" in done.err
    assert list((tmp_path / "private").iterdir()) == []


def test_file_systems_below_a_path_are_included(dev: Dev, tmp_path: Path) -> None:
    disk = tmp_path / "disks/one disk"
    disk.mkdir(parents=True)
    subprocess.run(["mount", "-t", "tmpfs", "tmpfs", str(disk)], check=True)
    try:
        (disk / "film").write_text("reel")
        grant(dev, "disks", f"path={disk.parent}:ro")
        script = "cat /d/*/film; touch '/d/one disk/x'"
        done = task(dev, "disks", script, "-v", f"{disk.parent}:/d:ro")
        assert (done.out, "Read-only" in done.err) == ("reel", True), done.shown
    finally:
        subprocess.run(["umount", "--lazy", str(disk)], check=True)


def test_only_an_admin_grants_a_capability_and_no_cell_restarts(dev: Dev) -> None:
    operator = add_operator(dev, "olga", "vpn")
    words = (
        "task",
        "run",
        "--cap-add",
        "net_admin",
        "--",
        "ip",
        "link",
        "set",
        "lo",
        "mtu",
        "1400",
    )
    command = printed_command(operator.run(*words))
    assert command[-1] == "capability=NET_ADMIN"
    assert "requires the admin role" in operator.run(*command).err
    dev.run(*command).succeeded()
    operator.run(*words).succeeded()
    assert "capability=NET_ADMIN on cell-1" in dev.run("audit").succeeded().out
