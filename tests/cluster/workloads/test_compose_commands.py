"""The lifecycle of a project with `diegod compose`, on real containers."""

import shutil
import signal
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from diegod.cellruntime.images import tools
from tests.cluster.dev import Dev
from tests.cluster.terminal import Done, ended
from tests.cluster.waiting import until
from tests.images import registry
from tests.images.packing import pack, run

pytestmark = [
    pytest.mark.long,
    pytest.mark.root,
    pytest.mark.skipif(bool(tools.missing()), reason="needs skopeo and umoci"),
    pytest.mark.parametrize("dev", ["runc"], indirect=True),
]
COMPOSE = """\
name: library
x-common: &common
  image: ${IMAGE}
  stop_signal: SIGKILL
services:
  db:
    <<: *common
    command: [sh, -c, "echo db is up; echo to stderr >&2; exec httpd -f -p 5432 -h /data"]
    volumes: ["books:/data", "shelf:/shelf", "./loans:/loans", /cache]
    healthcheck: {test: [CMD, "true"], interval: 1s}
  seed:
    <<: *common
    command: [sh, -c, "echo run >> /data/seeded; echo seeded"]
    volumes: ["books:/data"]
  web:
    <<: *common
    command: [sh, -c, "echo web is up; exec sleep 1000"]
    environment: {GREETING: hello}
    depends_on:
      db: {condition: service_healthy}
      seed: {condition: service_completed_successfully}
  tools: {<<: *common, command: [sleep, "1000"], profiles: [debug]}
volumes:
  books:
  shelf: {external: true, name: library-shelf}
"""


@dataclass(frozen=True)
class Library:
    dev: Dev
    file: Path
    layout: Path
    images: registry.Registry

    def compose(self, *words: str, given: bytes = b"") -> Done:
        return self.dev.run("compose", "-f", str(self.file), *words, given=given, timeout_s=100)

    def instances(self) -> dict[str, str]:
        rows = self.compose("ps", "--format", "json").succeeded().records
        return {row["service"]: row["instance_guid"] for row in rows if row["kind"] == "instance"}

    def read(self, service: str, path: str) -> str:
        return self.compose("exec", service, "cat", path).succeeded().out

    def volumes(self) -> set[str]:
        names = self.dev.run("volume", "ls", "-o", "name").succeeded().out.split()
        return {name for name in names if name.startswith("library")}


def _pack_version(layout: Path, root: Path, version: str) -> None:
    (root / "version").write_text(version)
    pack(layout, version, root, "--config.cmd=sh")


@pytest.fixture
def library(dev: Dev, tmp_path: Path) -> Iterator[Library]:
    root, layout, directory = tmp_path / "root", tmp_path / "layout", tmp_path / "project"
    for each in (root / "bin", root / "etc", root / "home/reader", directory / "loans"):
        each.mkdir(parents=True)
    shutil.copy(str(shutil.which("busybox")), root / "bin/busybox")
    run("chroot", str(root), "/bin/busybox", "--install", "-s", "/bin")
    (root / "etc/passwd").write_text("root:x:0:0::/root:/bin/sh\nreader:x:7:8::/home/reader:\n")
    for version in ("one", "two"):
        _pack_version(layout, root, version)
    (directory / "compose.yaml").write_text(COMPOSE)
    with registry.running(tmp_path / "registry") as images:
        images.push(f"oci:{layout}:one", "library:1")
        (directory / ".env").write_text(f"IMAGE={images.address}/library:1\n")
        dev.run("volume", "create", "library-shelf", "--size", "1", "-d", "library").succeeded()
        project = Library(dev, directory / "compose.yaml", layout, images)
        yield project
        project.compose("--profile", "debug", "down", "-v")
        for name in project.volumes():
            dev.run("volume", "rm", name, "-y")
        until("the volumes are gone", lambda: not project.volumes(), 60)
        dev.run("domain", "rm", "library", "-y")


@pytest.mark.timeout(300)
def test_a_project_is_started_inspected_stopped_and_removed(library: Library) -> None:
    compose = library.compose
    compose("up", "--wait").succeeded()
    assert compose("ps", "--services").succeeded().out.split() == ["db", "web"]
    assert compose("ps", "-a", "--services").succeeded().out.split() == ["db", "seed", "web"]
    expected = {
        "db-1    | db is up",
        "db-1    | to stderr",
        "seed-1  | seeded",
        "web-1   | web is up",
    }
    until("all logs", lambda: set(compose("logs").succeeded().out.splitlines()) == expected)
    assert compose("logs", "--no-log-prefix", "-n", "1", "web").out == "web is up\n"

    script = 'echo "$(id -u):$(id -g) $HOME $PWD $GREETING $A"; cat; exit 3'
    as_reader = ("-u", "reader", "-w", "/etc", "-e", "A=b")
    done = compose("exec", *as_reader, "web", "sh", "-c", script, given=b"input")
    assert (done.status, done.out) == (3, "7:8 /home/reader /etc hello b\ninput"), done.shown
    assert compose("exec", "-u", "nobody-here", "web", "true").status == 125
    compose(
        "exec", "db", "sh", "-c", "for d in data loans cache; do echo kept >/$d/f; done"
    ).succeeded()

    before = library.instances()
    compose("up", "-d").succeeded()
    assert library.instances() == before
    compose("restart", "web").succeeded()
    restarted = library.instances()
    assert (restarted["db"] == before["db"], restarted["web"] == before["web"]) == (True, False)

    stopped = compose("stop").succeeded().err
    assert stopped.index("web is stopped") < stopped.index("db is stopped")
    assert library.instances() == {}
    assert compose("exec", "web", "true").status == 125
    compose("start", "db").succeeded()
    assert set(library.instances()) == {"db"}
    compose("up", "-d").succeeded()
    assert set(library.instances()) == {"db", "web"}
    assert (library.read("db", "/cache/f"), library.read("db", "/data/seeded")) == (
        "kept\n",
        "run\n",
    )

    volumes = library.volumes()
    compose("down").succeeded()
    assert (compose("ps", "-a", "-q").succeeded().out, library.volumes()) == ("", volumes)
    compose("up", "-d").succeeded()
    assert library.read("db", "/data/seeded") == "run\nrun\n"

    compose("down", "-v").succeeded()
    assert len(library.volumes()) == 2  # the external volume, and that of ./loans
    compose("up", "-d", "db").succeeded()
    assert set(library.instances()) == {"db"}
    found = compose("exec", "db", "find", "/data", "/loans", "/cache", "-type", "f").succeeded()
    assert found.out == "/loans/f\n"


@pytest.mark.timeout(300)
def test_run_starts_the_dependencies_and_pull_updates_at_the_next_up(library: Library) -> None:
    compose = library.compose
    script = 'echo "$GREETING $(wget -qO- db:5432/seeded)"; cat; exit 4'
    done = compose("run", "--rm", "web", "sh", "-c", script, given=b"input")
    assert (done.status, done.out) == (4, "hello run\ninput"), done.shown
    assert compose("ps", "-a", "--services").succeeded().out.split() == ["db", "seed"]
    compose("exec", "db", "touch", "/cache/f").succeeded()
    done = compose("run", "--rm", "--entrypoint", "find /data /cache", "db", "-type", "f")
    assert done.succeeded().out == "/data/seeded\n"  # the run gets its own anonymous volume

    compose("up", "-d").succeeded()
    library.images.push(f"oci:{library.layout}:two", "library:1")
    before = library.instances()
    assert compose("run", "--rm", "web", "cat", "/version").succeeded().out == "one"
    assert compose("run", "--rm", "tools", "cat", "/version").succeeded().out == "one"
    compose("up", "-d", "seed").succeeded()
    compose("up", "-d").succeeded()
    assert library.read("db", "/data/seeded") == "run\n"
    compose("pull").succeeded()
    assert library.instances() == before
    compose("up", "-d").succeeded()
    assert (library.read("web", "/version"), library.read("db", "/version")) == ("two", "two")
    assert library.read("db", "/data/seeded") == "run\nrun\n"
    updated = library.instances()
    compose("up", "-d").succeeded()
    assert (library.instances(), library.read("db", "/data/seeded")) == (updated, "run\nrun\n")


def test_up_prints_the_logs_and_ctrl_c_stops_the_services(library: Library) -> None:
    up = library.dev.terminal.start("compose", "-f", str(library.file), "up", "db")
    try:
        assert up.stdout is not None
        assert up.stdout.readline().startswith(b"db-1  | ")
    finally:
        up.send_signal(signal.SIGINT)
        done = ended(up)
    assert done.status == 130, done.shown
    (row,) = library.compose("ps", "-a", "-o", "json").succeeded().records
    assert (row["service"], library.instances()) == ("db", {})
