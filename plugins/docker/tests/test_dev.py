"""End-to-end tests of `diegod dev --backend docker` on a host with Docker."""

import asyncio
import json
import re
import subprocess
import urllib.request
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from plugins.docker.tests.dockerd import Dockerd
from tests.cluster import same_definitions
from tests.cluster.terminal import PROGRAM, Terminal
from tests.cluster.waiting import until
from tests.images.packing import pack

from diegod_docker.engine import DockerEngine

pytestmark = [pytest.mark.docker, pytest.mark.ci, pytest.mark.root, pytest.mark.cluster]

Diegod = Callable[..., "subprocess.CompletedProcess[str]"]


@pytest.fixture(scope="module")
def diegod(dockerd: Dockerd, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Diegod]:
    """Start a dev cluster on the test's engine, and yield a function that runs `diegod` there."""
    terminal = Terminal(tmp_path_factory.mktemp("home"))

    def run(*args: str) -> "subprocess.CompletedProcess[str]":
        command = [*dockerd.entered(terminal.home), str(PROGRAM), *args]
        return subprocess.run(
            command, env=terminal.environ, capture_output=True, text=True, timeout=100, check=False
        )

    started = run("dev", "--backend", "docker", "--cells", "1", "--detach")
    try:
        assert started.returncode == 0, started.stderr
        yield run
    finally:
        stopped = run("dev", "stop")
        assert stopped.returncode == 0, stopped.stderr
        run("dev", "rm")


def test_task_reports_its_output_and_exit_status(diegod: Diegod) -> None:
    done = diegod("task", "run", "--", "sh", "-c", "echo $DIEGOD_CELL_ID; exit 3")
    assert (done.returncode, done.stdout) == (3, "cell-1\n"), done.stderr
    missing = diegod("task", "run", "--", "none")
    assert missing.returncode == 127
    assert "executable file not found" in missing.stderr


@pytest.mark.parametrize("is_serial", [False, True])
def test_variables_and_secrets_of_any_name_reach_the_task(
    diegod: Diegod, tmp_path: Path, is_serial: bool
) -> None:
    """They pass through the shell that reads the secrets, then the one that runs the actions."""
    name = f"names-{int(is_serial)}"
    (tmp_path / "password").write_text("it's $x")
    assert diegod("secret", "set", name, f"pw=@{tmp_path}/password").returncode == 0
    env = dict.fromkeys(("user", "discovery.type", "PWD", "IFS"), "plain")
    secret = dict.fromkeys(("PW", "db.password", "UID", "RANDOM"), "it's $x")
    run = {"run": {"path": "env"}}
    spec = {
        "kind": "task",
        "task_guid": name,
        "rootfs": "preloaded:busybox",
        "environment_variables": env,
        "secrets": [{"name": name, "key": "pw", "environment_variable": each} for each in secret],
        "action": {"serial": {"actions": [run]}} if is_serial else run,
    }
    (tmp_path / "task.json").write_text(json.dumps(spec))
    applied = diegod("apply", f"{tmp_path}/task.json")
    assert applied.returncode == 0, applied.stderr
    ended = diegod("task", "wait", name)
    assert ended.returncode == 0, ended.stderr
    shown = diegod("logs", name).stdout.splitlines()
    assert {f"{key}={value}" for key, value in (env | secret).items()} <= set(shown)


def test_image_entrypoint_and_command_are_used(
    diegod: Diegod, busybox: Path, tmp_path: Path
) -> None:
    config = ("--config.entrypoint=echo", "--config.cmd=said", "--config.env=A=b")
    pack(tmp_path / "layout", "one", busybox, *config)
    done = diegod("task", "run", "--rootfs", f"oci:{tmp_path}/layout:one")
    assert (done.returncode, done.stdout) == (0, "said\n"), done.stderr


def test_a_volume_of_the_image_does_not_hide_the_volume_above_it(
    diegod: Diegod, busybox: Path, tmp_path: Path
) -> None:
    pack(tmp_path / "layout", "db", busybox, "--config.volume=/srv/db")
    assert diegod("volume", "create", "outer").returncode == 0
    task = ("task", "run", "-v", "outer:/srv", "--rootfs", f"oci:{tmp_path}/layout:db", "--")
    for command in ("touch", "cat"):
        done = diegod(*task, command, "/srv/db/table")
        assert done.returncode == 0, done.stderr


def test_instance_serves_on_its_host_port_and_supports_exec(
    diegod: Diegod, dockerd: Dockerd
) -> None:
    web = ("httpd", "-f", "-p", "8080", "-h", "/www")
    assert diegod("lrp", "run", "web", "--port", "8080", "--", *web).returncode == 0
    listing = diegod("lrp", "ps", "web", "-o", "json")
    (port,) = json.loads(listing.stdout)["net_info"]["ports"]
    with dockerd.inside():
        page = urllib.request.urlopen(f"http://127.0.0.1:{port['host_port']}/", timeout=5).read()
    assert b"web/0 on cell-1" in page
    inside = diegod("exec", "web/0", "--", "sh", "-c", "echo $INSTANCE_INDEX; exit 4")
    assert (inside.returncode, inside.stdout) == (4, "0\n"), inside.stderr
    assert diegod("lrp", "rm", "web", "-y").returncode == 0


def test_service_names_resolve_and_deleted_rules_are_restored(
    diegod: Diegod, dockerd: Dockerd
) -> None:
    web = (
        "--port",
        "8080",
        "--check",
        "http:8080",
        "--",
        "httpd",
        "-f",
        "-p",
        "8080",
        "-h",
        "/www",
    )
    assert diegod("lrp", "run", "shop", *web).returncode == 0
    places = "shop.internal:8080 shop:8080 0.shop.internal:8080 $DIEGOD_SERVICE_SHOP"
    script = f"for place in {places}; do wget -qO- http://$place/; done"

    def answers() -> int:
        return diegod("task", "run", "--", "sh", "-c", script).stdout.count("shop/0 on cell-1")

    def nft(*args: str) -> str:
        with dockerd.inside():
            return subprocess.check_output(["nft", *args], text=True)

    until("each name answers", lambda: answers() == 4, 60)
    (table,) = re.findall(r"diegod_docker_\w+", nft("list", "tables"))
    nft("delete", "table", "inet", table)
    until("the table is back", lambda: table in nft("list", "tables"), 60)
    assert answers() == 4
    assert diegod("lrp", "rm", "shop", "-y").returncode == 0


def test_doctor_can_connect_to_the_docker_engine(diegod: Diegod) -> None:
    report = diegod("doctor").stdout
    assert "cannot connect to the Docker Engine" not in report


def test_same_workload_definitions_give_the_same_results_as_on_other_backends(
    diegod: Diegod, tmp_path: Path
) -> None:
    def command(*args: str) -> tuple[int, str]:
        done = diegod(*args)
        return done.returncode, done.stdout

    assert same_definitions.answers(command, tmp_path) == same_definitions.EXPECTED


def test_built_image_is_one_layer_on_its_base(
    diegod: Diegod, dockerd: Dockerd, busybox: Path, tmp_path: Path
) -> None:
    """The second build replaces a directory of the base, so its image is imported completely."""
    subprocess.run(["tar", "-cf", f"{tmp_path}/base.tar", "-C", str(busybox), "."], check=True)
    imported = diegod("image", "import", f"{tmp_path}/base.tar", "--name", "localhost/base")
    assert imported.returncode == 0, imported.stderr
    for number, path, layers in ((1, "bin/-new", 2), (2, "www", 1)):
        script = f"echo >>/cache/n; mkdir /out/bin; cp /cache/n /out/{path}; chown 7:8 /out/{path}"
        spec = {
            "kind": "task",
            "task_guid": f"build-{number}",
            "rootfs": "docker://localhost/base",
            "action": {"run": {"path": "sh", "args": ["-ec", script]}},
            "volume_mounts": [{"path": "/cache", "cache": "build"}],
            "output_image": {"directory": "/out", "command": ["stat", "-c%s %u:%g", f"/{path}"]},
        }
        (tmp_path / "task.json").write_text(json.dumps(spec))
        assert diegod("apply", f"{tmp_path}/task.json").returncode == 0
        assert diegod("task", "wait", f"build-{number}").returncode == 0
        task = json.loads(diegod("task", "show", f"build-{number}", "-o", "json").stdout)
        before = asyncio.run(_layer_counts(dockerd))
        done = diegod("task", "run", "--image", task["built_image"])
        assert (done.returncode, done.stdout) == (0, f"{number} 7:8\n"), done.stderr
        # Only the new image counts: a cell with little free disk space evicts the earlier one.
        after = asyncio.run(_layer_counts(dockerd))
        assert [after[each] for each in after.keys() - before.keys()] == [layers]


async def _layer_counts(dockerd: Dockerd) -> dict[str, int]:
    engine = DockerEngine(dockerd.socket)
    await engine.open()
    try:
        ids = [image["Id"] for image in await engine.get("/images/json")]
        images = [await engine.get(f"/images/{each}/json") for each in ids]
        return {image["Id"]: len(image["RootFS"]["Layers"]) for image in images}
    finally:
        await engine.close()
