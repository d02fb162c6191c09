"""`depends_on` and jobs on real containers: updates wait, and the command reports the outcome."""

import re
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from itertools import count
from pathlib import Path
from typing import Any

import pytest

from tests.cluster.dev import Dev, dev_cluster
from tests.cluster.terminal import Done, Terminal, ended
from tests.cluster.waiting import until
from tests.images.packing import run

pytestmark = pytest.mark.root

_PROJECT_NUMBERS = count()
_COMMON = """\
x-box: &box {image: "box:1", init: true, stop_grace_period: 1s, mem_limit: 32m}
volumes: {data: }
services:
"""
#: The job counts its runs, and exits with the status that the test writes to /data/exit.
_MIGRATION = """\
  migrate:
    <<: *box
    command:
      - sh
      - -c
      - |
        echo step %(job)s | tee -a /data/runs
        until [ -s /data/exit ]; do sleep 0.1; done
        status=$$(cat /data/exit); rm /data/exit; exit $$status
    volumes: ["data:/data"]
  probe: {<<: *box, command: [sleep, "999"], volumes: ["data:/data"]}
  web:
    <<: *box
    command: [sh, -c, "until rm /dev/shm/crash 2>/dev/null; do sleep 0.1; done; exit 3"]
    restart: on-failure
    environment: {V: "%(web)s"}
    deploy: {update_config: {order: stop-first}}
    depends_on: {migrate: {condition: service_completed_successfully}}
"""


def import_box(dev: Dev, directory: Path, marker: str = "") -> None:
    (directory / "root/bin").mkdir(parents=True)
    shutil.copy(str(shutil.which("busybox")), directory / "root/bin/busybox")
    for name in ("sh", "cat", "echo", "rm", "sleep", "tee", "test", "touch"):
        (directory / "root/bin" / name).symlink_to("busybox")
    (directory / "root/marker").write_text(marker)
    archive = str(directory / "box.tar")
    run("tar", "--create", "--file", archive, "--directory", str(directory / "root"), ".")
    dev.run("image", "import", archive, "--name", "box:1", "--cmd", "/bin/sh").succeeded()


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Dev]:
    with dev_cluster(Terminal(tmp_path_factory.mktemp("o")), "runc", "--cells", "1") as dev:
        import_box(dev, tmp_path_factory.mktemp("box"))
        yield dev


@dataclass
class Stack:
    dev: Dev
    name: str
    file: Path

    def deploy(self, services: str) -> Done:
        return self.dev.run(*self._up(services), timeout_s=120)

    @contextmanager
    def deploying(self, services: str, status: int = 0) -> Iterator[None]:
        """Run `up` in the background. The block starts when the last service, an LRP, is stored."""
        last = re.findall(r"^  (\w+):", services, re.MULTILINE)[-1]

        def revision() -> object:
            shown = self.run("lrp", "show", last, "-o", "json")
            lrp = {} if shown.status else shown.record["desired_lrp"]
            return lrp.get("definition_revision"), lrp.get("waiting"), lrp.get("version")

        before = revision()
        with self.dev.terminal.start(*self._up(services)) as process:
            try:
                until(f"{last} to be stored", lambda: revision() != before, 60)
                yield
                done = ended(process, 120)
            finally:
                process.kill()
        assert done.status == status, done.shown

    def _up(self, services: str) -> tuple[str, ...]:
        self.file.write_text(f"name: {self.name}\n{_COMMON}{services}")
        return "compose", "-f", str(self.file), "up", "-d"

    def run(self, *words: str) -> Done:
        return self.dev.terminal.with_environ(DIEGOD_DOMAIN=self.name).run(*words)

    def shell(self, service: str, line: str) -> Done:
        return self.run("exec", f"{service}/0", "--", "sh", "-c", line)

    def instance(self, service: str) -> dict[str, Any]:
        rows = self.run("lrp", "ps", service, "-o", "json").succeeded().records
        return next((row for row in rows if row["state"] == "RUNNING"), {})

    def finish_job(self, status: int) -> None:
        until(
            "the probe", lambda: self.shell("probe", f"echo {status} >/data/exit").status == 0, 60
        )

    def version(self) -> str:
        return self.shell("web", "echo $V").out.strip()

    def runs(self) -> list[str]:
        return self.shell("probe", "cat /data/runs").succeeded().out.splitlines()


@pytest.fixture
def stack(cluster: Dev, tmp_path: Path) -> Stack:
    return Stack(cluster, f"project{next(_PROJECT_NUMBERS)}", tmp_path / "compose.yaml")


def _migration(job: int, web: int) -> str:
    return _MIGRATION % {"job": job, "web": web}


def test_an_update_waits_for_its_job_and_survives_its_failure(stack: Stack) -> None:
    with stack.deploying(_migration(1, 1)):
        stack.finish_job(0)

    with stack.deploying(_migration(2, 2), status=1):
        assert "the new version of web waits for job migrate" in stack.run("lrp", "ps", "web").err
        assert "waits for its dependencies" in stack.run("explain", "web").succeeded().out
        old = stack.instance("web")["instance_guid"]
        stack.shell("web", "touch /dev/shm/crash")
        until("a restart", lambda: stack.instance("web").get("instance_guid", old) != old, 60)
        assert stack.version() == "1"
        stack.finish_job(7)

    stack.finish_job(7)
    failed = stack.deploy(_migration(2, 2))
    assert failed.status == 1, failed.shown
    assert "job migrate failed: exit status 7" in failed.err
    assert "| step 2" in failed.err
    assert stack.version() == "1"

    stack.finish_job(0)
    stack.deploy(_migration(2, 2)).succeeded()
    assert stack.version() == "2"
    assert stack.runs() == ["step 1", "step 2", "step 2", "step 2"]

    for task in stack.run("task", "ls", "-o", "json").succeeded().records:
        stack.run("task", "rm", task["task_guid"]).succeeded()
    stack.deploy(_migration(2, 3)).succeeded()
    stack.run("lrp", "scale", "web", "2").succeeded()
    assert (stack.version(), len(stack.runs())) == ("3", 4)


_CONDITIONS = """\
  db:
    <<: *box
    command: [sleep, "999"]
    environment: {V: "%(db)s"}
    deploy: {update_config: {order: stop-first}}
    healthcheck: {test: [CMD, test, -e, /dev/shm/up], interval: 200ms, retries: 1000}
  early: {<<: *box, command: [sleep, "999"], depends_on: [db, none]}
  none: {<<: *box, scale: 0}
  seed: {<<: *box, command: [echo], depends_on: {db: {condition: service_healthy}}}
  extra:
    <<: *box
    command: [sh, -c, "exit 1"]
    depends_on: {seed: {condition: service_completed_successfully}}
  late:
    <<: *box
    command: [sleep, "999"]
    depends_on:
      db: {condition: service_healthy, restart: true}
      extra: {condition: service_completed_successfully, required: false}
"""


def test_depends_on_conditions_behave_as_in_docker(stack: Stack) -> None:
    def make_healthy(version: int) -> bool:
        return stack.shell("db", f'[ "$V" = {version} ] && touch /dev/shm/up').status == 0

    with stack.deploying(_CONDITIONS % {"db": 1}):
        early = until("early to start", lambda: stack.instance("early"), 60)
        assert not stack.instance("late")
        until("db", lambda: make_healthy(1), 60)
    late = stack.instance("late")

    with stack.deploying(_CONDITIONS % {"db": 2}):
        assert "waits for db" in stack.run("lrp", "ps", "late").err
        until("the new db", lambda: make_healthy(2), 60)
    assert stack.instance("late")["instance_guid"] != late["instance_guid"]
    assert stack.instance("early")["instance_guid"] == early["instance_guid"]


def test_unhealthy_dependency_fails_the_deployment(stack: Stack) -> None:
    services = """\
  db:
    <<: *box
    command: [sleep, "999"]
    healthcheck: {test: [CMD, test, -e, /none], interval: 200ms, retries: 2}
  api: {<<: *box, command: [sleep, "999"], depends_on: {db: {condition: service_healthy}}}
  web: {<<: *box, command: [sleep, "999"], depends_on: [api]}
"""
    done = stack.deploy(services)
    assert done.status == 1, done.shown
    assert "web has not started, because it waits for db: it is unhealthy" in done.err
    assert not stack.instance("api")


def test_new_image_runs_a_job_again(stack: Stack, tmp_path: Path) -> None:
    services = "  job: {<<: *box, command: [cat, /marker], deploy: {mode: replicated-job}}\n"

    def task_count(result: str) -> int:
        assert f"job job {result}" in stack.deploy(services).succeeded().err
        return len(stack.run("task", "ls", "-o", "json").succeeded().records)

    assert [task_count("succeeded"), task_count("has already succeeded")] == [1, 1]
    import_box(stack.dev, tmp_path, marker="new")
    assert [task_count("succeeded"), task_count("has already succeeded")] == [2, 2]


_SPEC = """\
kind: task
task_guid: schema-%(job)s
domain: %(domain)s
rootfs: docker://box:1
action: {run: {path: sh, args: [-c, "echo applying; exit %(status)s"]}}
---
kind: lrp
process_guid: web
domain: %(domain)s
rootfs: docker://box:1
action: {run: {path: sleep, args: ["999"]}}
stop_timeout_ms: 1000
environment_variables: {V: "%(web)s"}
update: {strategy: RECREATE}
depends_on: [{task: schema-%(job)s}]
"""


def test_specs_also_follow_the_dependency_order(stack: Stack) -> None:
    def apply(job: int, web: int, status: int = 0) -> Done:
        values = {"domain": stack.name, "job": job, "web": web, "status": status}
        stack.file.write_text(_SPEC % values)
        return stack.run("apply", str(stack.file))

    apply(job=1, web=1).succeeded()
    stack.run("task", "rm", "schema-1").succeeded()
    assert "has already succeeded" in apply(job=1, web=2).succeeded().err

    failed = apply(job=2, web=3, status=5)
    assert failed.status == 1, failed.shown
    assert "| applying" in failed.err
    assert stack.version() == "2"
    assert "discarded" in stack.run("lrp", "rollback", "web").succeeded().err
    assert "waits" not in stack.run("lrp", "ps", "web").err
