"""A process never mistakes partial input for complete when the agent or the supervisor dies."""

import asyncio
import os
import signal
from collections.abc import AsyncIterator
from pathlib import Path

import pytest
import pytest_asyncio

from diegod.cellruntime.process_backend.attached import AttachedInput
from diegod.cellruntime.process_backend.backend import ExecBackend
from diegod.cellruntime.process_backend.processes import start_time
from diegod.cellruntime.process_backend.records import ContainerFiles
from diegod.cellruntime.process_backend.stdin_fifo import InputState
from diegod.contracts.backend import ContainerOptions, ContainerSpec, ContainerState, Exit
from diegod.contracts.exec import StandardStreams
from diegod.testing.backend_bench import Bench

pytestmark = pytest.mark.integration

#: Creates the file `whole` at EOF, which is visible even if no supervisor reads the output.
SCRIPT = "cat >taken; touch whole"


@pytest_asyncio.fixture
async def bench(tmp_path: Path) -> AsyncIterator[Bench]:
    bench = Bench(
        lambda owner: ExecBackend(owner, tmp_path / "state", {}),
        *(tmp_path / "containers", "preloaded:busybox"),
        patience_s=20,
    )
    try:
        yield bench
    finally:
        await bench.end()


async def start_reader(bench: Bench, backend: ExecBackend) -> ContainerSpec:
    options = ContainerOptions(standard_input=True)
    spec = bench.spec("/bin/sh", "-c", SCRIPT, options=options)
    await bench.start(backend, spec)
    return spec


async def attach(backend: ExecBackend, spec: ContainerSpec) -> tuple[AttachedInput, int]:
    """Attach to a container. Return the attachment and the write end of its input."""
    theirs, ours = os.pipe()
    try:
        return await backend.attach(spec.handle, StandardStreams(theirs, theirs, theirs)), ours
    finally:
        os.close(theirs)


async def wait_for_input(bench: Bench, spec: ContainerSpec, data: bytes) -> None:
    file = spec.directory / "work/taken"
    await bench.until(lambda: file.exists() and file.read_bytes() == data, f"{data!r} arrived")


async def kill_supervisor(bench: Bench, tmp_path: Path) -> None:
    (lock,) = (tmp_path / "state").glob("*/supervisor.lock")
    pid = int(lock.read_text())
    os.kill(pid, signal.SIGKILL)
    await bench.until(lambda: not start_time(pid), "the supervisor is gone")


async def test_input_continues_after_the_supervisor_dies(bench: Bench, tmp_path: Path) -> None:
    backend = await bench.agent()
    spec = await start_reader(bench, backend)
    attached, writer = await attach(backend, spec)
    os.write(writer, b"half")
    await wait_for_input(bench, spec, b"half")
    await kill_supervisor(bench, tmp_path)
    await asyncio.sleep(0.3)
    assert not (spec.directory / "work/whole").exists()
    os.write(writer, b" and half")
    os.close(writer)
    await bench.in_time(attached.wait())
    assert (spec.directory / "work/taken").read_bytes() == b"half and half"
    assert (spec.directory / "work/whole").exists()


async def test_client_can_attach_after_the_supervisor_dies(bench: Bench, tmp_path: Path) -> None:
    backend = await bench.agent()
    spec = await start_reader(bench, backend)
    await kill_supervisor(bench, tmp_path)
    await asyncio.sleep(0.3)
    assert not (spec.directory / "work/whole").exists()
    next_agent = await bench.agent()
    assert await next_agent.awaits_input(spec.handle)
    attached, writer = await attach(next_agent, spec)
    await backend.close()
    os.write(writer, b"all")
    os.close(writer)
    await bench.in_time(attached.wait())
    assert (spec.directory / "work/taken").read_bytes() == b"all"


async def test_container_is_lost_if_agent_and_supervisor_die_during_input(
    bench: Bench, tmp_path: Path
) -> None:
    backend = await bench.agent()
    spec = await start_reader(bench, backend)
    attached, writer = await attach(backend, spec)
    os.write(writer, b"half")
    await wait_for_input(bench, spec, b"half")
    await kill_supervisor(bench, tmp_path)
    next_agent = await bench.agent()
    assert (await bench.in_time(next_agent.wait(spec.handle))).state is ContainerState.LOST
    assert not (spec.directory / "work/whole").exists()
    os.close(writer)
    await attached.kill()


async def test_next_agent_closes_input_that_was_completely_sent(bench: Bench) -> None:
    backend = await bench.agent()
    spec = await start_reader(bench, backend)
    files = ContainerFiles(spec.directory)
    writing = files.stdin_fifo.open_to_write()
    os.write(writing, b"all")
    files.stdin_fifo.set_state(InputState.COMPLETE)
    os.close(writing)
    await backend.close()
    next_agent = await bench.agent()
    assert (await bench.in_time(next_agent.wait(spec.handle))).exit == Exit(0)
    assert (spec.directory / "work/taken").read_bytes() == b"all"


async def test_process_that_closed_its_input_survives_a_client_disconnect(bench: Bench) -> None:
    backend = await bench.agent()
    options = ContainerOptions(standard_input=True)
    script = "exec <&-; while [ ! -e go ]; do sleep 0.05; done; exit 3"
    spec = bench.spec("/bin/sh", "-c", script, options=options)
    await bench.start(backend, spec)
    attached, writer = await attach(backend, spec)
    await asyncio.sleep(0.2)
    os.write(writer, b"unwanted")
    state = ContainerFiles(spec.directory).stdin_fifo
    await bench.until(lambda: state.state is InputState.COMPLETE, "it is known to want none")
    await attached.kill()
    os.close(writer)
    (spec.directory / "work/go").touch()
    assert (await bench.in_time(backend.wait(spec.handle))).exit == Exit(3)
