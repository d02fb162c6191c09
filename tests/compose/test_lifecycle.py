"""Exits, health checks and memory limits of Compose services, in real containers."""

import shutil
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from itertools import count
from pathlib import Path
from typing import Any

import pytest

from diegod.cellruntime.images import tools
from tests.cluster import ready_program
from tests.cluster.dev import Dev, dev_cluster
from tests.cluster.terminal import Done, new_terminal
from tests.cluster.waiting import until
from tests.images.packing import run

pytestmark = [
    pytest.mark.root,
    pytest.mark.cluster,
    pytest.mark.skipif(bool(tools.missing()), reason="needs skopeo and umoci"),
]

_PROJECT_NUMBERS = count()
_WAIT_S = 60
_QUICK = "stop_grace_period: 0, deploy: {update_config: {delay: 0s}}"


@pytest.fixture(scope="module")
def dev(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Dev]:
    directory = tmp_path_factory.mktemp("life")
    binaries = directory / "root/bin"
    binaries.mkdir(parents=True)
    shutil.copy(str(shutil.which("busybox")), binaries / "busybox")
    for name in ("sh", "cat", "sleep", "touch", "test", "head", "tail", "wc", "httpd", "wget"):
        (binaries / name).symlink_to("busybox")
    archive = str(directory / "image.tar")
    run("tar", "--create", "--file", archive, "--directory", str(binaries.parent), ".")
    with ExitStack() as stack:
        stack.callback(ready_program.close)
        terminal = new_terminal(directory / "home")
        cluster = stack.enter_context(dev_cluster(terminal, "runc", "--cells", "1"))
        cluster.run("image", "import", archive, "--name", "box:1", "--cmd", "/bin/sh").succeeded()
        yield cluster


@dataclass(frozen=True)
class Project:
    dev: Dev
    file: Path
    name: str

    def deploy(self, *flags: str, **services: str) -> Done:
        lines = (f"  {name}: {{image: 'box:1', {rest}}}\n" for name, rest in services.items())
        self.file.write_text(f"name: {self.name}\nvolumes: {{data: }}\nservices:\n{''.join(lines)}")
        return self.dev.run("compose", "-f", str(self.file), "up", "-d", *flags)

    def lrp(self, verb: str, *words: str) -> Done:
        return self.dev.run("lrp", verb, "-d", self.name, *words)

    def rows(self, service: str) -> list[dict[str, Any]]:
        return self.lrp("ps", "-o", "json", service).succeeded().records

    def wait_for(self, service: str, **fields: object) -> dict[str, Any]:
        def matching() -> list[dict[str, Any]]:
            rows = self.rows(service)
            return rows if len(rows) == 1 and fields.items() <= rows[0].items() else []

        return until(f"{service} has {fields}", matching, _WAIT_S)[0]

    def shell(self, service: str, script: str) -> str:
        words = ("exec", "-d", self.name, f"{service}/0", "--", "sh", "-c", script)
        return self.dev.run(*words).succeeded().out


@pytest.fixture
def project(dev: Dev, tmp_path: Path) -> Project:
    return Project(dev, tmp_path / "compose.yaml", f"project{next(_PROJECT_NUMBERS)}")


def _counting(name: str, status: int) -> str:
    return f"command: [sh, -c, 'echo >> /v/{name}; exit {status}'], volumes: ['data:/v']"


def test_exit_0_is_final_until_the_service_is_started_again(project: Project) -> None:
    reader = f"command: [sleep, '1000'], volumes: ['data:/v:ro'], {_QUICK}"
    deployed = project.deploy(once=_counting("once", 0), reader=reader).succeeded()
    assert "exited (0)" in deployed.err
    first = project.wait_for("once", finished=True)
    assert "EXITED (0)" in project.lrp("ps", "once").out
    assert "once" not in project.dev.run("status").succeeded().out

    project.dev.run("dev", "kill", "cell-1").succeeded()
    project.dev.run("dev", "start", "cell-1").succeeded()
    project.deploy("reader", once=_counting("once", 0), reader=reader).succeeded()
    assert project.rows("once") == [first]

    for verbs in (["restart"], ["stop", "start"], ["start"]):
        for verb in verbs:
            project.lrp(verb, "once").succeeded()
        project.wait_for("once", finished=True)
    assert project.shell("reader", "wc -l < /v/once") == "4\n"


def test_on_failure_limits_restarts_and_always_does_not(project: Project) -> None:
    deployed = project.deploy(
        limited=_counting("limited", 1) + ", restart: 'on-failure:3'",
        again=_counting("again", 0) + ", restart: always",
        reader=f"command: [sleep, '1000'], volumes: ['data:/v:ro'], {_QUICK}",
    )
    assert deployed.status == 1, deployed.shown
    project.wait_for("limited", state="CRASHED", crash_count=4)
    project.wait_for("reader", state="RUNNING")
    until("five runs", lambda: int(project.shell("reader", "wc -l < /v/again")) >= 5, _WAIT_S)
    project.lrp("stop", "again").succeeded()
    assert "gave up after 4 crashes" in project.lrp("ps", "-o", "wide", "limited").out
    assert project.shell("reader", "wc -l < /v/limited") == "4\n"


def _web(text: str, check: str) -> str:
    command = f"command: [sh, -c, 'echo {text} > /index.html; exec httpd -f -p 80 -h /']"
    health = f"healthcheck: {{test: '{check}', interval: 200ms, retries: 2}}"
    return f"{command}, {health}, expose: [80], {_QUICK}"


def test_an_unhealthy_service_serves_but_does_not_replace_a_healthy_one(project: Project) -> None:
    client = f"command: [sleep, '1000'], {_QUICK}"
    project.deploy(web=_web("one", "test -e /ok"), client=client).succeeded()
    first = project.wait_for("web", health="UNHEALTHY", routable=True)
    assert "RUNNING (unhealthy)" in project.lrp("ps", "web").out
    assert project.shell("client", "wget -qO- http://web/") == "one\n"
    project.dev.run("dev", "kill", "cell-1").succeeded()  # the next agent must continue the check
    project.dev.run("dev", "start", "cell-1").succeeded()
    touch = ("exec", "-d", project.name, "web/0", "--", "touch", "/ok")
    until("the agent is back", lambda: project.dev.run(*touch).status == 0, _WAIT_S)
    project.wait_for("web", health="HEALTHY", instance_guid=first["instance_guid"])

    failed = project.deploy(web=_web("two", "exit 1"), client=client)
    assert failed.status == 1
    assert "is unhealthy" in failed.err
    project.wait_for("web", health="HEALTHY", instance_guid=first["instance_guid"])

    project.deploy(web=_web("three", "exit 0"), client=client).succeeded()
    assert project.wait_for("web", health="HEALTHY")["instance_guid"] != first["instance_guid"]
    assert project.shell("client", "wget -qO- http://web/") == "three\n"


def test_memory_has_no_limit_unless_the_domain_has_a_quota(project: Project) -> None:
    idle = f"command: [sleep, '1000'], ulimits: {{nofile: {{soft: 100, hard: 200}}}}, {_QUICK}"
    hungry = "dd if=/dev/zero of=/dev/null bs=600M count=1 2>/dev/null; echo $?"
    project.deploy(app=idle).succeeded()
    assert project.shell("app", hungry) == "0\n"
    assert project.shell("app", "cat /proc/1/oom_score_adj") == "900\n"
    # Not `ulimit`: in runc 1.1.5, a race can change the limit of an exec (runc issue 4195).
    assert project.shell("app", "grep 'open files' /proc/1/limits").split()[3:5] == ["100", "200"]

    project.dev.run("domain", "quota", project.name, "--memory", "2g").succeeded()
    rejected = project.lrp("scale", "app", "2")
    assert rejected.status != 0
    assert "has a memory quota" in rejected.err
    assert "the limit is 512 MB" in project.deploy(app=idle).succeeded().err
    project.wait_for("app", state="RUNNING")
    assert project.shell("app", "cat /proc/1/oom_score_adj") == "0\n"
    assert project.shell("app", hungry) == "137\n"


def test_a_limit_from_an_earlier_release_is_kept_until_the_file_removes_it(
    project: Project,
) -> None:
    earlier = project.file.with_name("earlier.yaml")
    earlier.write_text(
        f"kind: lrp\nname: app\ndomain: {project.name}\nrootfs: docker://box:1\nmemory_mb: 512\n"
        f"instances: 0\nmetric_tags: {{compose.project: {project.name}, compose.service: app}}\n"
    )
    project.dev.run("apply", str(earlier)).succeeded()

    def limits() -> tuple[int, object]:
        (lrp,) = project.lrp("show", "-o", "json", "app").succeeded().records
        definition = lrp["desired_lrp"]["definition"]
        return definition["memory_mb"], (definition["container"] or {}).get("memory_limit_mb")

    for _ in range(2):
        project.deploy(app="scale: 0").succeeded()
        assert limits() == (512, None)
    project.deploy(app="scale: 0, mem_limit: 0").succeeded()
    assert limits() == (64, 0)


def test_a_service_that_succeeded_as_a_task_is_not_repeated(project: Project) -> None:
    """Earlier releases ran a service with `restart: "no"` and no ports as a task."""
    as_task = "command: [sh, -c, 'exit 0'], deploy: {mode: replicated-job}"
    project.deploy(seed=as_task).succeeded()
    unchanged = project.deploy(seed="command: [sh, -c, 'exit 0'], restart: 'no'").succeeded()
    assert "already succeeded" in unchanged.err
    assert project.rows("seed") == []
    project.deploy(seed="command: [sh, -c, 'true'], restart: 'no'").succeeded()
    project.wait_for("seed", finished=True)


@pytest.mark.parametrize("restart", ["", ", restart: 'no'"])
def test_a_failure_is_final_without_a_restart_policy(project: Project, restart: str) -> None:
    reader = f"command: [sleep, '1000'], volumes: ['data:/v:ro'], {_QUICK}"
    project.deploy(seed=_counting("good", 0) + restart, reader=reader).succeeded()
    failed = project.deploy(seed=_counting("bad", 3) + restart, reader=reader)
    assert failed.status == 1, failed.shown
    project.wait_for("seed", state="CRASHED", crash_count=1)
    assert project.shell("reader", "wc -l < /v/good; wc -l < /v/bad") == "1\n1\n"
