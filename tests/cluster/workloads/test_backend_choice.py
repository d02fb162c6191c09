"""Workloads that choose their backend, on one cell with runc, gVisor and plain processes."""

import os
import random
import re
import shutil
import signal
from urllib.request import urlopen

import pytest

from diegod import sdk
from tests.cluster.pushed_app import DOMAIN, PushedApp, push_cluster
from tests.cluster.terminal import use_in_process
from tests.cluster.waiting import until

pytestmark = [pytest.mark.root, pytest.mark.gvisor, pytest.mark.timeout(300)]

IMAGE = "shell:1"
NOISE = random.Random(94).randbytes(8 << 20)
#: gVisor's kernel reports this version on every host.
KERNEL = 'case $(uname -v) in *"Jan 10"*2016) echo gvisor ;; *) echo linux ;; esac'
SERVE = f"({KERNEL}) > /tmp/index.html; exec httpd -f -p 8080 -h /tmp"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    if shutil.which("runsc") is None:
        pytest.skip("needs runsc")
    directory = tmp_path_factory.mktemp("backends")
    with push_cluster(directory, "runc,gvisor,exec", "--cells", "1") as cluster:
        yield cluster


@pytest.fixture
def dev(cluster):
    return cluster.dev


def kernel_of(terminal, name):
    return terminal.run("exec", name, "--", "sh", "-c", KERNEL).succeeded().out.strip()


@pytest.mark.ci
def test_a_gvisor_sandbox_runs_beside_a_runc_service(dev):
    dev.run("lrp", "run", "web", "-p", "8080", "--", "sh", "-c", SERVE).succeeded()
    with (
        use_in_process(dev.terminal),
        sdk.connect() as client,
        client.sandbox(IMAGE, backend="gvisor", workloads=True) as box,
    ):
        assert box.exec(f"{KERNEL}; wget -qO- web:8080").stdout == "gvisor\nlinux\n"
        box.write("/dev/shm/index.html", NOISE)
        box.exec("httpd -p 127.0.0.1:8000 -h /dev/shm", keep_background=True, check=True)
        with box.forward(8000) as local, urlopen(local.url, timeout=60) as response:
            assert response.read() == NOISE
        header, *rows = dev.run("ps").succeeded().out.splitlines()
        backends = {row.split()[0]: row[header.index("BACKEND") :].split()[0] for row in rows}
        assert (backends[box.name], backends["web/0"]) == ("gvisor", "-")
        assert re.search(r"\nbackend +gvisor\n", dev.run("explain", box.name).succeeded().out)
    dev.run("lrp", "rm", "web").succeeded()


@pytest.mark.parametrize(
    ("flags", "reason"),
    [
        (["--backend", "kata"], "has no backend kata, only runc, gvisor, exec"),
        (["--backend", "gvisor", "--userns"], "gvisor, which does not support user_namespace"),
        (["--backend", "gvisor", "-m", "8"], "gvisor, which needs a memory limit above 32 MB"),
        (["--backend", "exec", "--image", IMAGE], "has no rootfs docker in its backend exec"),
    ],
)
def test_the_brain_places_no_workload_that_its_backend_cannot_run(dev, flags, reason):
    dev.run("lrp", "run", "unplaced", "--detach", *flags, "--", "sleep", "600").succeeded()
    until("the reason", lambda: reason in dev.run("explain", "unplaced/0").out, 30)
    assert "UNCLAIMED" in dev.run("lrp", "show", "unplaced").out
    dev.run("lrp", "rm", "unplaced").succeeded()


def test_an_operator_cannot_choose_to_run_without_a_container(cluster):
    denied = cluster.operator.run("task", "run", "--backend", "exec", "--", "true")
    assert denied.status
    assert "would run it without a container" in denied.err


def test_a_service_keeps_its_backend_and_its_volume_through_restarts(cluster):
    user, script = cluster.operator, f"echo start >> /data/starts; touch /x || {{ {SERVE}; }}"
    user.run("volume", "create", "data").succeeded()
    flags = ("--backend", "gvisor", "-p", "8080", "-v", "data:/data", "--read-only")
    user.run("lrp", "run", "safe", *flags, "--tmpfs", "/tmp", "--", "sh", "-c", script).succeeded()
    fetch = ("task", "run", "--rm", "--", "wget", "-qO-", "safe:8080")
    assert user.run(*fetch).succeeded().out == "gvisor\n"

    before = cluster.dev.parts()["cell-1"]["pid"]
    os.kill(before, signal.SIGKILL)
    cluster.dev.run("dev", "start", "cell-1")
    until("the cell", lambda: not user.run("exec", "safe", "--", "true").status, 60)
    assert user.run("exec", "safe", "--", "cat", "/data/starts").out == "start\n"

    user.run("lrp", "update", "safe", "-e", "A=b", "--no-init").succeeded()
    assert user.run(*fetch).succeeded().out == "gvisor\n"
    assert user.run("exec", "safe", "--", "cat", "/data/starts").out == "start\nstart\n"
    user.run("lrp", "update", "safe", "--backend", "auto").succeeded()
    assert kernel_of(user, "safe") == "linux"
    user.run("lrp", "rm", "safe").succeeded()


def test_an_app_gets_one_writer_for_its_volume_unless_it_needs_no_locks(cluster, tmp_path):
    def assert_rejected(done, status=4):
        assert (done.status, "files:/PATH:no-locks" in done.err) == (status, True), done.shown
        assert "compiling" not in done.err

    app, flags = PushedApp(cluster, tmp_path / "locks"), ("--backend", "gvisor", "-m", "64")
    app.write("Procfile", "web: ./serve\nworker: sleep 600")
    assert_rejected(app.push(*flags, "-v", "files:/data"))
    app.write("Procfile", "web: ./serve\nrelease: true")
    app.push(*flags, "-v", "files:/data").succeeded()
    assert_rejected(app.push())
    assert_rejected(app.run("app", "run", "locks", "--", "true"), 125)
    assert_rejected(app.run("app", "scale", "locks", "web=2"))
    assert_rejected(app.run("app", "schedule", "locks", "job", "--cron", "@daily", "--", "true"))
    app.run("app", "stop", "locks").succeeded()
    app.push().succeeded()
    app.run("app", "start", "locks").succeeded()

    app.write("Procfile", "web: ./serve\nworker: sleep 600\nrelease: true")
    app.push("-v", "files:/data:no-locks").succeeded()
    app.run("app", "run", "locks", "--", "true").succeeded()
    assert "file lock" not in app.run("status").out
    app.remove()


def test_two_compose_services_share_a_directory_only_without_locks(cluster, tmp_path):
    def up(options):
        service = f"{{image: 'shell:1', command: sleep 600, runtime: runsc, volumes: [{options}]}}"
        file.write_text(f"name: {DOMAIN}\nservices: {{one: {service}, two: {service}}}")
        return cluster.operator.run("compose", "-f", str(file), "up", "-d")

    file = tmp_path / "compose.yaml"
    rejected = up("'./data:/data'")
    assert (rejected.status, "x-no-locks" in rejected.err) == (4, True), rejected.shown
    up("{type: bind, source: ./data, target: /data, x-no-locks: true}").succeeded()
    cluster.operator.run("compose", "-f", str(file), "down").succeeded()


def test_a_compose_service_with_the_runtime_runsc_runs_under_gvisor(cluster, tmp_path):
    service = "  {}:\n    image: shell:1\n    command: sleep 600\n    runtime: {}\n"
    file = tmp_path / "compose.yaml"
    file.write_text(f"name: {DOMAIN}\nservices:\n{service.format('a', 'runsc')}")
    file.write_text(file.read_text() + service.format("b", "runc"))

    def compose(*words):
        return cluster.operator.run("compose", "-f", str(file), *words).succeeded().out

    compose("up", "--wait")
    assert [compose("exec", name, "sh", "-c", KERNEL) for name in "ab"] == ["gvisor\n", "linux\n"]
    compose("down")


def test_an_apps_commands_inherit_its_backend_and_its_build_does_not(cluster, tmp_path):
    app = PushedApp(cluster, tmp_path / "shop")
    app.write("kernel", f"#!/bin/sh\necho $1 under $({KERNEL})").chmod(0o755)
    app.write("Procfile", "web: ./serve\nrelease: ./kernel release")
    app.set_version("one", before="./kernel build")
    schedule = "{name: nightly, cron: '0 3 1 1 *', command: ./kernel schedule}"
    app.write("manifest.yml", f"applications:\n- backend: gvisor\n  schedules: [{schedule}]")
    pushed = app.push().succeeded()
    assert "build under linux" in pushed.shown
    assert "release under gvisor" in pushed.shown
    assert (app.response(), kernel_of(cluster.operator, "shop")) == ("one", "gvisor")
    assert "backend: gvisor" in app.run("app", "manifest", "shop").succeeded().out
    [nightly] = app.records("task", "schedule", "ls")
    assert nightly["domain"] == DOMAIN
    shown = app.run("task", "schedule", "show", nightly["name"], "-o", "json").succeeded().out
    assert '"backend": "gvisor"' in shown
    done = app.run("app", "run", "shop", "--", "./kernel", "command").succeeded()
    assert done.out == "command under gvisor\n"

    app.write("manifest.yml", "applications:\n- memory: 128M")
    assert "release under gvisor" in app.push().succeeded().shown
    assert "release under linux" in app.push("--backend", "auto").succeeded().shown
    app.run("app", "rollback", "shop").succeeded()
    assert kernel_of(cluster.operator, "shop") == "linux"
    app.remove()
