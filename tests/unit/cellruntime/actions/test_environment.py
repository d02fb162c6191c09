"""A process in an action tree receives the same environment as a process that runs alone."""

import asyncio
import re
import shutil
import subprocess
from collections.abc import Collection, Mapping
from dataclasses import replace
from importlib.resources import files
from pathlib import Path

import pytest
from google.protobuf.json_format import ParseDict

from diegod.cellruntime.actions.container_setup import ContainerActions
from diegod.cellruntime.actions.downloads import DownloadCache
from diegod.cellruntime.actions.static_programs import find_bash, find_busybox
from diegod.cellruntime.core.keys import TaskKey
from diegod.cellruntime.core.work import ContainerWork
from diegod.contracts.backend import DEFAULT_PATH, Capabilities, ContainerSpec, Limits, Owner
from diegod.v1.definition_pb2 import TaskDefinition
from diegod.world import SystemClock

pytestmark = pytest.mark.integration

SHOW = {"path": str(shutil.which("cat")), "args": ["/proc/self/environ"]}
ODD_NAMES = ["discovery.type", "my-var", "-ab", "1st", "größe", "BASH_FUNC_wait%%", "_"]


class Container:
    """A fake container that runs a spec with its actions as a plain process."""

    def __init__(self, directory: Path, *, is_static: bool) -> None:
        self.directory = directory
        self.is_static = is_static

    async def spec(
        self, action: dict, env: Mapping[str, str], secret: Collection[str] = ()
    ) -> ContainerSpec:
        clock = SystemClock()
        cache = DownloadCache(self.directory / "cache", clock, bytes_max=1000)
        actions = ContainerActions(self.directory / "programs", cache, asyncio.to_thread, clock)
        if self.is_static:  # the binaries of a real container, without its mount
            programs = str(find_busybox()), str(find_bash())
            actions._place = lambda folder, _: (str(folder), *programs)
        definition = ParseDict({"action": action}, TaskDefinition())
        spec = ContainerSpec(
            "h", Owner("c", "c"), self.directory, "", (), env, "", "", "h", Limits(16, 1, 0, 0)
        )
        spec = replace(spec, secret_variables=frozenset(secret))
        work = ContainerWork(TaskKey("job", 1), definition)
        return await actions.set_up(spec, work, Capabilities("none", False, False, False))

    async def received(self, action: dict, env: Mapping[str, str]) -> dict[str, str]:
        spec = await self.spec(action, env)
        done = subprocess.run(spec.argv, env=spec.env, capture_output=True, timeout=30, check=False)
        assert (done.returncode, done.stderr) == (0, b"")
        return dict(each.split("=", 1) for each in done.stdout.decode().split("\0")[:-1])


@pytest.fixture(params=[False, True], ids=["host", "static"])
def container(request: pytest.FixtureRequest, tmp_path: Path) -> Container:
    return Container(tmp_path, is_static=request.param)


def nested(run: dict) -> dict:
    """Nest the action in every kind of action for which the runner uses its own variables."""
    limited = {"timeout": {"timeout_ms": 20_000, "action": {"try": {"action": {"run": run}}}}}
    parallel = {"parallel": {"actions": [{"emit_progress": {"action": limited}}]}}
    return {"serial": {"actions": [{"run": {"path": shutil.which("true")}}, parallel]}}


def every_name() -> set[str]:
    """Return every word in the runner script and every upper-case word in the bash binary."""
    runner = files("diegod.cellruntime.actions").joinpath("runner.sh").read_text("utf-8")
    in_bash = re.findall(rb"[A-Z][A-Z0-9_]+(?=\0)", Path(str(shutil.which("bash"))).read_bytes())
    names = {*re.findall(r"[A-Za-z_]\w*", runner), *(each.decode() for each in in_bash)}
    names |= {*subprocess.check_output(["bash", "-c", "compgen -v"], env={}, text=True).split()}
    names |= {"ENV", "PATH", "HOME", "LANG", "TERM"}  # stored as suffixes of longer words
    assert {"user", "program", "stop", "UID", "BASH_ENV", "TMOUT"} <= names
    return names | {*ODD_NAMES}


@pytest.mark.parametrize("value", ["1", "", "() { a 'b' \"$c\" `d` \\ ü\n\n"])
async def test_every_variable_arrives_unchanged(container: Container, value: str) -> None:
    env = dict.fromkeys(every_name(), value)
    assert await container.received(nested(SHOW), env) == env


async def test_the_runner_adds_no_variable(container: Container) -> None:
    env = {"PATH": DEFAULT_PATH}
    assert await container.received(nested({**SHOW, "dir": "/tmp"}), env) == env


async def test_the_variables_of_a_run_action_take_precedence(container: Container) -> None:
    own = dict.fromkeys([*ODD_NAMES, "user", "UID", "PATH"], "own")
    env = dict.fromkeys([*own, "PWD", "stop"], "shared")
    assert await container.received(nested({**SHOW, "env": own}), env) == env | own


async def test_a_program_may_have_an_equals_sign_in_its_path(
    container: Container, tmp_path: Path
) -> None:
    (tmp_path / "a=b").mkdir()
    (tmp_path / "a=b/cat").symlink_to(SHOW["path"])
    run = {**SHOW, "path": str(tmp_path / "a=b/cat"), "env": {"A": "1"}}
    assert await container.received(nested(run), {"PATH": "/"}) == {"PATH": "/", "A": "1"}


@pytest.mark.root
async def test_an_explicit_home_is_kept_for_another_user(container: Container) -> None:
    env = {"PATH": DEFAULT_PATH, "HOME": "/data", "user": "alice", "UID": "7"}
    assert await container.received(nested({**SHOW, "user": "nobody"}), env) == env


async def test_exec_and_checks_see_the_variables_and_no_file_has_a_secret(
    container: Container,
) -> None:
    env = {"discovery.type": "single-node", "UID": "hunter2", "db.password": "hunter2"}
    spec = await container.spec(nested(SHOW), env, secret=["UID", "db.password"])
    assert env.items() <= spec.env.items()
    assert spec.secret_variables == {name for name in spec.env if spec.env[name] == "hunter2"}
    assert "hunter2" not in " ".join(spec.argv) + Path(spec.argv[-1]).read_text()
