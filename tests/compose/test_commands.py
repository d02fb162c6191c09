"""`diegod compose` commands on real containers that are stopped, have crashed, or are waiting."""

import shutil
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.cluster.dev import Dev, dev_cluster
from tests.cluster.terminal import Done, Terminal
from tests.cluster.waiting import until
from tests.images.packing import run

pytestmark = [pytest.mark.root, pytest.mark.timeout(300)]

_COMMON = """\
x-box: &box {image: "box:1", stop_signal: SIGKILL}
volumes: {data: }
services:
"""
#: `db` needs two seconds to listen, and `web` records whether it did when `web` started.
_ORDERED = """\
  db:
    <<: *box
    command: [sh, -c, "sleep 2; exec httpd -f -p 80 -h /bin"]
    healthcheck: {test: [CMD, nc, localhost, "80", -e, "true"], interval: 1s, retries: 99}
  migrate:
    <<: *box
    command: [sh, -c, "exit %(status)s"]
    depends_on: {db: {condition: service_healthy}}
  web:
    <<: *box
    command: [sh, -c, "nc db 80 -e true; echo $$? > /db-status; exec sleep 999"]
    environment: {V: "%(status)s"}
    depends_on: {migrate: {condition: service_completed_successfully}}
"""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Dev]:
    root = tmp_path_factory.mktemp("box") / "root"
    (root / "bin").mkdir(parents=True)
    shutil.copy(str(shutil.which("busybox")), root / "bin/busybox")
    run("chroot", str(root), "/bin/busybox", "--install", "-s", "/bin")
    archive = str(root.parent / "box.tar")
    run("tar", "--create", "--file", archive, "--directory", str(root), ".")
    with dev_cluster(Terminal(tmp_path_factory.mktemp("c")), "runc", "--cells", "1") as dev:
        dev.run("image", "import", archive, "--name", "box:1", "--cmd", "/bin/sh").succeeded()
        yield dev


@dataclass(frozen=True)
class Project:
    dev: Dev
    file: Path

    def compose(self, *words: str) -> Done:
        return self.dev.run("compose", "-f", str(self.file), *words, timeout_s=120)

    def up(self, services: str, *words: str) -> Done:
        self.file.write_text(_COMMON + services)
        return self.compose("up", "-d", *words)

    def shell(self, service: str, line: str) -> str:
        return self.compose("exec", service, "sh", "-c", line).succeeded().out.strip()

    def running(self) -> list[str]:
        return self.compose("ps", "--services").succeeded().out.split()


@pytest.fixture
def project(cluster: Dev, tmp_path: Path) -> Iterator[Project]:
    project = Project(cluster, tmp_path / "compose.yaml")
    yield project
    project.compose("down", "-v", "--remove-orphans")


def test_stopped_services_start_after_their_dependencies_are_healthy(project: Project) -> None:
    project.up(_ORDERED % {"status": 0}).succeeded()
    for command in (["up", "-d"], ["start", "web"]):
        project.compose("stop").succeeded()
        done = project.compose(*command).succeeded()
        assert "stay stopped" not in done.err
        assert project.running() == ["db", "web"]
        until("web has tried db", lambda: project.shell("web", "cat /db-status; true"))
        assert project.shell("web", "cat /db-status") == "0"


def test_up_prints_progress_only_for_the_services_that_it_starts(project: Project) -> None:
    services = _ORDERED % {"status": 0}
    project.up(services).succeeded()
    until("the rollouts are done", lambda: "rollout" not in project.up(services, "--dry-run").out)
    again = project.up(services).succeeded().err
    assert "web is up to date" in again
    assert "job migrate has already succeeded" in again
    assert "is running" not in again

    project.compose("stop", "web").succeeded()
    started = project.up(services).succeeded().err
    assert ("web is running" in started, "db is running" in started) == (True, False)
    recreated = project.up(services, "--force-recreate", "--no-deps", "db").succeeded().err
    assert "db is running" in recreated


def test_a_failed_job_does_not_fail_a_restart_of_the_current_version(project: Project) -> None:
    project.up(_ORDERED % {"status": 0}).succeeded()
    failed = project.up(_ORDERED % {"status": 1})
    assert failed.status == 1, failed.shown
    assert "rootfs" not in failed.err  # the image keeps its digest
    rows = project.compose("ps", "-a").succeeded().out.splitlines()[1:]
    assert [row.split()[1] for row in rows] == ["db", "migrate", "web"]  # only the latest run
    assert "a new version waits" in rows[2]
    project.compose("restart", "web").succeeded()
    project.compose("stop", "web").succeeded()
    project.compose("start", "web").succeeded()
    assert project.shell("web", "echo $V") == "0"


def test_run_reports_nothing_if_the_command_exits_immediately(project: Project) -> None:
    project.file.write_text(_COMMON + "  tool: {<<: *box}\n")
    for _ in range(3):
        done = project.compose("run", "--rm", "tool", "echo", "hello").succeeded()
        assert (done.out, "diegod:" in done.err) == ("hello\n", False), done.shown


def test_restart_reports_that_edited_files_are_not_applied(project: Project) -> None:
    (project.file.parent / "conf").write_text("one")
    services = """\
  proxy: {<<: *box, command: [sleep, "999"], volumes: ["./conf:/conf:ro"]}
  plain: {<<: *box, command: [sleep, "999"]}
"""
    project.up(services).succeeded()
    assert project.compose("restart").succeeded().err.startswith("proxy: local edits")


@pytest.mark.skipif(not shutil.which("buildah"), reason="needs buildah")
def test_run_does_not_repeat_a_job_with_a_build_that_was_undone(project: Project) -> None:
    directory = project.file.parent / "image"
    directory.mkdir()
    shutil.copy(str(shutil.which("busybox")), directory / "busybox")
    (directory / "Dockerfile").write_text("FROM scratch\nCOPY busybox version /\n")
    services = """\
  migrate: {build: image, command: /busybox cp /version /data/schema, volumes: ["data:/data"]}
  web:
    <<: *box
    command: [sleep, "999"]
    volumes: ["data:/data"]
    depends_on: {migrate: {condition: service_completed_successfully}}
"""
    for version in ("one", "two", "one"):
        (directory / "version").write_text(version)
        project.up(services).succeeded()
    assert project.compose("run", "--rm", "web", "cat", "/data/schema").succeeded().out == "one"


def test_start_also_starts_the_service_whose_network_is_shared(project: Project) -> None:
    services = """\
  vpn: {<<: *box, command: [sleep, "999"]}
  app: {<<: *box, command: [sleep, "999"], network_mode: "service:vpn"}
"""
    rejected = project.up(services, "--no-deps", "app")
    assert (rejected.status, "Start vpn first" in rejected.err) == (4, True), rejected.shown
    project.up(services).succeeded()
    for command in ("start", "restart"):
        project.compose("stop").succeeded()
        project.compose(command, "app").succeeded()
        assert project.running() == ["app", "vpn"]


def test_up_retries_a_service_whose_first_version_kept_crashing(project: Project) -> None:
    services = """\
  probe: {<<: *box, command: [sleep, "999"], volumes: ["data:/data"]}
  app:
    <<: *box
    command: [sh, -c, "cat /data/repaired && exec sleep 999"]
    restart: on-failure:1
    volumes: ["data:/data"]
"""
    assert project.up(services).status == 1
    project.shell("probe", "touch /data/repaired")
    project.up(services).succeeded()
    assert project.shell("app", "echo runs") == "runs"
