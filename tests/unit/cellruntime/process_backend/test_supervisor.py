"""The supervisor process: startup, exit, and recovery after it is killed."""

import asyncio
import os
import shutil
import signal
import stat
import subprocess
import sys
from collections.abc import AsyncIterator
from dataclasses import replace
from pathlib import Path

import pytest
import pytest_asyncio

from diegod.cellruntime.process_backend.backend import ExecBackend
from diegod.cellruntime.process_backend.processes import find, start_time
from diegod.cellruntime.process_backend.records import ContainerFiles
from diegod.cellruntime.process_backend.rendezvous import (
    launch_supervisor,
    make_private,
    socket_path,
)
from diegod.contracts.backend import ContainerSpec, ContainerState, Exit
from diegod.testing.backend_bench import OWNER, WITNESS, Bench, output

pytestmark = pytest.mark.integration

#: Packages that the supervisor must not import: each costs startup time and memory in every cell.
HEAVY = ("asyncio", "google", "grpc", "numpy", "pluggy", "structlog", "cryptography", "lmdb")


@pytest_asyncio.fixture
async def bench(tmp_path: Path) -> AsyncIterator[Bench]:
    bench = Bench(
        lambda owner: ExecBackend(owner, tmp_path / "state", {}),
        tmp_path / "containers",
        "preloaded:busybox",
        patience_s=20,
    )
    try:
        yield bench
    finally:
        await bench.end()


def cell_directory(tmp_path: Path) -> Path:
    (directory,) = (tmp_path / "state").iterdir()
    return directory


def supervisor_pid(tmp_path: Path) -> int:
    return int((cell_directory(tmp_path) / "supervisor.lock").read_text())


async def kill_supervisor(bench: Bench, tmp_path: Path) -> None:
    pid = supervisor_pid(tmp_path)
    os.kill(pid, signal.SIGKILL)
    await bench.until(lambda: not is_alive(pid), "the supervisor is gone")


def is_alive(pid: int) -> bool:
    return start_time(pid) != ""


def start_supervisor(directory: Path, idle_s: float) -> tuple[int, Path]:
    """Start a supervisor with the given idle timeout. Return its pid and socket path."""
    socket_file = socket_path(directory)
    make_private(directory)
    make_private(socket_file.parent)
    subprocess.run(
        [
            *(sys.executable, "-m", "diegod.cellruntime.process_backend.supervisor"),
            *("--socket", str(socket_file), "--directory", str(directory), "--idle-s", str(idle_s)),
        ],
        env={"PYTHONPATH": str(Path(__file__).parents[4])},
        check=True,
    )
    return int((directory / "supervisor.lock").read_text()), socket_file


def spec_files(spec: ContainerSpec) -> ContainerFiles:
    return ContainerFiles(spec.directory)


def test_supervisor_imports_no_heavy_packages() -> None:
    source = (
        "import sys, diegod.cellruntime.process_backend.supervisor; print(*sorted(sys.modules))"
    )
    environment = {"PYTHONPATH": str(Path(__file__).parents[4])}
    result = subprocess.run(
        [sys.executable, "-S", "-c", source], capture_output=True, env=environment, check=True
    )
    imported = result.stdout.decode().split()
    assert "diegod.cellruntime.process_backend.supervision" in imported
    assert [name for name in imported if name.startswith(HEAVY)] == []


async def test_supervisor_is_detached_and_its_socket_is_private(
    bench: Bench, tmp_path: Path
) -> None:
    await bench.agent()
    pid = supervisor_pid(tmp_path)
    seen = find(pid)
    assert seen is not None
    assert (seen.session, seen.parent != os.getpid()) == (pid, True)
    directory = cell_directory(tmp_path)
    assert stat.S_IMODE(socket_path(directory).stat().st_mode) == 0o600
    assert stat.S_IMODE(directory.stat().st_mode) == 0o700


async def test_only_one_supervisor_runs_per_cell(bench: Bench, tmp_path: Path) -> None:
    await bench.agent()
    first = supervisor_pid(tmp_path)
    await asyncio.gather(*(launch_supervisor(cell_directory(tmp_path)) for _ in range(3)))
    await bench.agent()
    assert supervisor_pid(tmp_path) == first


async def test_sweep_stops_the_supervisor_and_removes_its_files(
    bench: Bench, tmp_path: Path
) -> None:
    backend = await bench.agent()
    spec = bench.spec(*WITNESS)
    await bench.start(backend, spec)
    pid, socket_file = supervisor_pid(tmp_path), socket_path(cell_directory(tmp_path))
    await backend.sweep()
    await bench.until(lambda: not is_alive(pid), "the supervisor is gone")
    assert list((tmp_path / "state").iterdir()) == []
    assert not socket_file.exists()
    assert [entry.name for entry in spec.directory.iterdir()] == ["container.log"]


async def test_supervisor_exits_if_no_client_connects(bench: Bench, tmp_path: Path) -> None:
    pid, socket_file = start_supervisor(tmp_path / "idle", idle_s=0.2)
    await bench.until(lambda: not is_alive(pid), "the supervisor left")
    assert not socket_file.exists()


async def test_idle_timeout_starts_when_the_last_client_disconnects(
    bench: Bench, tmp_path: Path
) -> None:
    pid, socket_file = start_supervisor(tmp_path / "idle", idle_s=0.4)
    _, writer = await asyncio.open_unix_connection(socket_file)
    await asyncio.sleep(0.8)
    assert is_alive(pid)
    writer.close()
    await bench.until(lambda: not is_alive(pid), "the supervisor left")
    assert not socket_file.exists()


async def test_container_survives_a_killed_supervisor(bench: Bench, tmp_path: Path) -> None:
    """The container is identified by pid and start time, and can still be destroyed."""
    backend = await bench.agent()
    spec = bench.spec("/bin/sh", "-c", "sleep 60")
    started = await bench.start(backend, spec)
    await kill_supervisor(bench, tmp_path)
    next_agent = await bench.agent()
    assert await next_agent.inspect(spec.handle) == started
    result = await next_agent.exec(spec.handle, ("/bin/sh", "-c", "exit 3"), {}, 10)
    assert result.status == 3
    await bench.in_time(next_agent.destroy(spec.handle))
    assert not is_alive(started.pid)
    assert await next_agent.inspect(spec.handle) is None


async def test_container_that_exits_after_its_supervisor_was_killed_is_lost(
    bench: Bench, tmp_path: Path
) -> None:
    """No parent collects the exit status, so a pending `wait` returns LOST."""
    backend = await bench.agent()
    spec = bench.spec("/bin/sh", "-c", "sleep 60")
    await bench.start(backend, spec)
    waiting = asyncio.ensure_future(backend.wait(spec.handle))
    await kill_supervisor(bench, tmp_path)
    await backend.signal(spec.handle, "KILL")
    ended = await bench.in_time(waiting)
    assert (ended.state, ended.exit) == (ContainerState.LOST, None)


async def test_recorded_exit_status_survives_a_killed_supervisor(
    bench: Bench, tmp_path: Path
) -> None:
    backend = await bench.agent()
    spec = bench.spec("/bin/sh", "-c", "exit 8")
    await bench.run(backend, spec)
    await kill_supervisor(bench, tmp_path)
    status = await (await bench.agent()).inspect(spec.handle)
    assert status is not None
    assert status.exit == Exit(8)


async def test_process_with_a_reused_pid_is_not_killed(bench: Bench, tmp_path: Path) -> None:
    backend = await bench.agent()
    spec = bench.spec("/bin/sh", "-c", "sleep 60")
    started = await bench.start(backend, spec)
    await kill_supervisor(bench, tmp_path)
    record = spec_files(spec).process
    assert record is not None
    with subprocess.Popen(["sleep", "60"], start_new_session=True) as unrelated:
        # Fake the start time: processes started within one clock tick have the same one.
        spec_files(spec).write_process(replace(record, pid=unrelated.pid, started="1"))
        next_agent = await bench.agent()
        try:
            status = await next_agent.inspect(spec.handle)
            assert status is not None
            assert status.state is ContainerState.LOST
            await next_agent.signal(spec.handle, "KILL")
            await bench.in_time(next_agent.destroy(spec.handle))
            assert unrelated.poll() is None
        finally:
            unrelated.kill()
            os.kill(started.pid, signal.SIGKILL)


async def test_exec_is_killed_when_its_agent_disconnects(bench: Bench) -> None:
    backend = await bench.agent()
    spec = bench.spec(*WITNESS)
    await bench.start(backend, spec)
    script = "echo $$ >pid; exec sleep 60"
    pending = asyncio.ensure_future(backend.exec(spec.handle, ("/bin/sh", "-c", script), {}, 60))
    pid_file = spec.directory / "work/pid"
    await bench.until(lambda: pid_file.exists() and pid_file.read_text() != "", "it runs")
    pid = int(pid_file.read_text())
    await backend.close()
    await bench.until(lambda: not is_alive(pid), "it is gone")
    with pytest.raises(Exception, match="supervisor"):
        await pending
    assert b"started" in output(spec)


async def test_killed_supervisor_is_replaced_on_the_next_request(
    bench: Bench, tmp_path: Path
) -> None:
    backend = await bench.agent(OWNER)
    await kill_supervisor(bench, tmp_path)
    ended = await bench.run(backend, bench.spec("/bin/sh", "-c", "exit 2"))
    assert ended.exit == Exit(2)


async def test_destroy_kills_the_process_even_if_its_directory_was_deleted(
    bench: Bench, tmp_path: Path
) -> None:
    """The records are gone, but the supervisor still tracks its child."""
    backend = await bench.agent()
    spec = bench.spec("/bin/sh", "-c", "sleep 60")
    started = await bench.start(backend, spec)
    shutil.rmtree(spec.directory)
    await bench.in_time(backend.destroy(spec.handle))
    assert not is_alive(started.pid)
    assert list(await backend.handles()) == []
