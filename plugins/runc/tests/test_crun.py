"""The setting `runtime`, and crun's differences. The suite `crun` has the other tests."""

import asyncio
import os
import shutil
import termios
from pathlib import Path

import pytest
from diegod.cellruntime.volumes.backups.freezer import control_file, frozen
from diegod.contracts.backend import (
    BackendError,
    ContainerOptions,
    ProgramNotExecutable,
    ProgramNotFound,
)
from diegod.contracts.exec import StandardStreams
from diegod.node.roles.host_faults import ProgramWatch
from diegod.testing.backend_bench import OWNER, WITNESS, Bench

from diegod_runc import diegod_backends, runtime_choice
from diegod_runc.settings import runtime_setting


@pytest.fixture
def runtime(crun: str) -> str:
    return crun


def configured(runtime: object):
    [plugin] = diegod_backends()
    return plugin.configured({"runc": {"runtime": str(runtime)}})


@pytest.mark.root
async def test_existing_containers_keep_their_runtime_when_the_setting_changes(
    bench: Bench, make_backend, run_dir, tmp_path
) -> None:
    await (await bench.agent()).close()  # the bench now cleans up after this owner
    copy = Path(shutil.copy(shutil.which("crun"), tmp_path / "custom"))
    handles = []
    for setting in ("runc", str(copy), "crun", "runc"):
        agent, spec = make_backend(OWNER, runtime=setting), bench.spec(*WITNESS)
        await agent.open()
        try:
            await bench.start(agent, spec)
            handles.append(spec.handle)
            for handle in handles:
                assert (await agent.exec(handle, ["echo", "hi"], {}, 10)).output == b"hi\n"
        finally:
            await agent.close()
    assert {path.name for path in run_dir.glob("*/runc/*")} == {handles[0], handles[3]}
    copies = list(run_dir.glob("*/runtimes/crun-*/state/*/config.json"))
    assert [path.parents[1].is_mount() for path in copies] == [True, True]  # not on a disk
    copy.unlink()
    agent = await bench.agent()
    assert (await agent.exec(handles[1], ["true"], {}, 10)).status == 0
    assert await agent.handles() == sorted(handles)
    await asyncio.gather(*map(agent.destroy, handles))
    assert await agent.handles() == []


@pytest.mark.root
@pytest.mark.parametrize("user_namespace", [False, True])
async def test_exec_reports_errors_waits_while_paused_and_sizes_the_terminal(
    bench: Bench, tmp_path: Path, user_namespace: bool
) -> None:
    """The user is not root, so that the fixture would notice a new owner of /dev/null."""
    options = ContainerOptions(user_namespace=user_namespace)
    agent, spec = await bench.agent(), bench.spec("sleep", "600", user="1000", options=options)
    pid = (await bench.start(agent, spec)).pid
    for path in ("/nope", "/etc/passwd/nope"):
        with pytest.raises(ProgramNotFound, match=f"cannot run {path}: no such file"):
            await agent.exec(spec.handle, [path], {}, 10)
    with pytest.raises(ProgramNotExecutable, match="cannot run /etc/passwd: permission denied"):
        await agent.exec(spec.handle, ["/etc/passwd"], {}, 10)

    async with frozen([control_file(spec.handle, pid)], 60, tmp_path / "frozen"):
        waiting = asyncio.create_task(agent.exec(spec.handle, ["true"], {}, 20))
        with pytest.raises(TimeoutError):
            await agent.exec(spec.handle, ["true"], {}, 0.2)
    assert (await waiting).status == 0

    master, terminal = os.openpty()
    with open(master, "rb", 0) as screen, open(terminal, "rb", 0):
        termios.tcsetwinsize(terminal, (11, 77))
        streams = StandardStreams(terminal, terminal, terminal, is_terminal=True)
        # crun sets the size while the process starts, so the first attempts can find none.
        size = "until stty size 2>/dev/null | grep .; do sleep 0.05; done"
        process = await agent.start_exec(spec.handle, ["sh", "-c", size], {}, streams)
        assert await bench.in_time(process.wait()) == 0
        assert screen.read(100).strip() == b"11 77"


@pytest.mark.parametrize("value", ["", "curn", "bin/crun", 1, ["crun"]])
def test_an_invalid_setting_is_rejected(value: object) -> None:
    with pytest.raises(BackendError, match="invalid setting runtime"):
        runtime_setting({"runtime": value})


@pytest.mark.parametrize(("path", "text"), [("/nope", "is missing"), ("/bin/true", "is neither")])
def test_doctor_reports_an_invalid_runtime_path(path: str, text: str) -> None:
    assert any(f"{path} {text}" in each.what for each in configured(path).problems())


def test_hybrid_cgroups_are_a_problem_only_for_crun(tmp_path: Path, monkeypatch) -> None:
    file = tmp_path / "unified/cgroup.controllers"
    file.parent.mkdir()
    monkeypatch.setattr(runtime_choice, "_UNIFIED_CONTROLLERS", file)
    file.write_text("")
    assert runtime_choice.problem("crun") is None
    file.write_text("hugetlb\n")
    assert "hugetlb" in runtime_choice.problem("crun").why
    assert runtime_choice.problem("runc") is None


@pytest.mark.root
def test_missing_program_alarm_covers_only_the_configured_runtime(
    crun: str, tmp_path: Path
) -> None:
    copy = Path(shutil.copy(shutil.which(crun), tmp_path / "custom"))
    programs = configured(copy).programs
    assert not {"runc", "crun"} & {each.name for each in programs}
    watch = ProgramWatch((), programs)
    copy.unlink()
    [alarm] = watch.alarms()
    assert str(copy) in alarm.what
