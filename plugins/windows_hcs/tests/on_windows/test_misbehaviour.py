"""Windows services that fail, hang or respond late, and keepers and agents that are killed.

Each fault is injected into the mock for one container only, because other tests share it.
"""

import asyncio
import ctypes
import subprocess
import sys
import time
from collections.abc import AsyncIterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
import pytest_asyncio
from diegod_windows_hcs import networks
from diegod_windows_hcs.backend import HcsBackend
from diegod_windows_hcs.dll import kernel
from diegod_windows_hcs.doctor import problems
from diegod_windows_hcs.keeper import StartUnknownError
from diegod_windows_hcs.launching import start_program
from diegod_windows_hcs.records import HcsFiles

from diegod.contracts.backend import BackendError, ContainerSpec, ContainerState, Exit
from diegod.testing.backend_bench import WITNESS, Bench, output, starts

from .test_conformance import IMAGE, create_test_backend

_PIPE = r"\\.\pipe\diegod-standin"
_FOR_EVER = 0xFFFFFFFF
_TIMEOUT_S = 2.0


def call_mock(*fields: str) -> str:
    """Send one request to the mock service, and return its response."""
    windows: Any = ctypes
    request, answer, length = "\x1f".join(fields).encode(), bytes(65536), ctypes.c_uint32()
    buffer = ctypes.create_string_buffer(answer)
    while not windows.windll.kernel32.CallNamedPipeW(
        *(_PIPE, request, len(request), buffer, len(buffer), ctypes.byref(length), _FOR_EVER)
    ):
        time.sleep(0.01)  # another client took the pipe instance
    return buffer.raw[: length.value].decode()


def misbehave(
    backend: HcsBackend, spec: ContainerSpec, verb: str, *, code: int = 0, delay_s: float = 0
) -> None:
    """Inject an error or a delay into the next `verb` request for this container."""
    about = backend._index.system_id(spec.handle)
    assert call_mock("Rule", verb, about, "1", f"{code:x}", str(delay_s)).startswith("0")


@pytest_asyncio.fixture
async def bench(tmp_path: Path) -> AsyncIterator[Bench]:
    made = Bench(
        lambda owner: create_test_backend(owner, tmp_path, timeout_s=_TIMEOUT_S),
        tmp_path / "containers",
        "preloaded:busybox",
        20,
    )
    yield made
    await made.end()


@pytest_asyncio.fixture
async def backend(bench: Bench) -> HcsBackend:
    agent = await bench.agent()
    assert isinstance(agent, HcsBackend)
    return agent


async def test_service_error_is_reported_in_one_line(bench: Bench, backend: HcsBackend) -> None:
    spec = bench.spec("sh", "-c", "echo up")
    await backend.prepare(spec)
    misbehave(backend, spec, "Create", code=0x80370101)
    with pytest.raises(BackendError) as raised:
        await backend.create(spec)
    assert str(raised.value) == (
        f"creating container {backend._index.system_id(spec.handle)}: the image requires a "
        "different Windows version from this host's; as it was told to (0x80370101)"
    )
    await backend.create(spec)  # a retry can succeed
    await backend.start(spec.handle)
    assert (await bench.in_time(backend.wait(spec.handle))).exit == Exit(0)


async def test_container_whose_start_timed_out_is_lost_and_cannot_start_again(
    bench: Bench, backend: HcsBackend
) -> None:
    spec = bench.spec(*WITNESS)
    await backend.prepare(spec)
    await backend.create(spec)
    misbehave(backend, spec, "CreateProcess", delay_s=_TIMEOUT_S + 1)
    with pytest.raises(StartUnknownError, match="did not respond in time"):
        await backend.start(spec.handle)
    status = await backend.inspect(spec.handle)
    assert status is not None
    assert status.state is ContainerState.LOST
    with pytest.raises(BackendError, match="cannot start twice"):
        await backend.start(spec.handle)
    await asyncio.sleep(1.5)
    await bench.in_time(backend.destroy(spec.handle))
    assert starts(spec) == 0  # its output pipes were already closed
    assert await backend.handles() == []


async def test_exit_is_detected_even_if_its_event_is_late(
    bench: Bench, backend: HcsBackend
) -> None:
    """The keeper also polls the process's status."""
    spec = bench.spec("sh", "-c", "sleep 0.5; exit 3")
    await backend.prepare(spec)
    await backend.create(spec)
    misbehave(backend, spec, "AwaitExit", delay_s=8)
    await backend.start(spec.handle)
    assert (await bench.in_time(backend.wait(spec.handle))).exit == Exit(3)


async def test_no_handle_is_left_open(bench: Bench, backend: HcsBackend) -> None:
    spec = bench.spec(*WITNESS)
    await bench.start(backend, spec)
    await backend.exec(spec.handle, ("sh", "-c", "exit 1"), {}, 10)
    with pytest.raises(TimeoutError):
        await backend.exec(spec.handle, ("sleep", "100"), {}, 0.2)
    assert (await backend.usage([spec.handle]))[spec.handle].processes > 0
    await backend.signal(spec.handle, "TERM")
    assert (await bench.in_time(backend.wait(spec.handle))).exit == Exit(128 + 15)
    await backend.destroy(spec.handle)
    windows: Any = ctypes
    assert windows.WinDLL("computecore.dll").StandinOpenHandles() == 0


async def test_container_is_terminated_if_its_keeper_dies(
    bench: Bench, backend: HcsBackend
) -> None:
    spec = bench.spec(*WITNESS)
    await bench.start(backend, spec)
    await bench.wait_for_output(spec, b"alive")
    waiting = asyncio.ensure_future(backend.wait(spec.handle))
    kernel.WindowsProcess(*map(int, HcsFiles(spec.directory).starter.split())).kill()
    assert (await bench.in_time(waiting)).state is ContainerState.LOST
    assert backend._index.system_id(spec.handle) not in call_mock("Left")


async def test_cancelled_start_never_runs_the_process(bench: Bench, backend: HcsBackend) -> None:
    """The agent died after recording the start, and its keeper starts late."""
    spec = bench.spec(*WITNESS)
    await backend.prepare(spec)
    await backend.create(spec)
    hcs_files = HcsFiles(spec.directory)
    assert hcs_files.record is not None
    hcs_files.save(replace(hcs_files.record, start_called=True))
    status = await backend.inspect(spec.handle)
    assert status is not None
    assert status.state is ContainerState.LOST
    system_id = backend._index.system_id(spec.handle)
    with pytest.raises(BackendError, match="has cancelled the start"):
        await asyncio.to_thread(start_program, spec.directory, system_id, _TIMEOUT_S)
    assert output(spec) == b""


_AGENT = """
import asyncio, sys
from pathlib import Path
from diegod.contracts.backend import Owner
from diegod_windows_hcs.backend import HcsBackend
from diegod_windows_hcs.index import Index
state, image, cluster, cell, handle = sys.argv[1:]
backend = HcsBackend(Owner(cluster, cell), Path(state), {"preloaded": {"busybox": image}})
print("starts", flush=True)
print(asyncio.run(backend.start(handle)), flush=True)
"""


@pytest.mark.parametrize("after_s", [0.0, 0.2, 0.5, 1.0])
async def test_process_runs_at_most_once_if_the_agent_is_killed_during_start(
    bench: Bench, backend: HcsBackend, tmp_path: Path, after_s: float
) -> None:
    """The agent is a separate process. The next agent must know whether the start happened."""
    spec = bench.spec(*WITNESS)
    await backend.prepare(spec)
    await backend.create(spec)
    owner = backend._index._owner
    state = str(backend._state_dir)
    agent = subprocess.Popen(
        [sys.executable, "-c", _AGENT, state, IMAGE, owner.cluster_id, owner.cell_id, spec.handle],
        stdout=subprocess.PIPE,
    )
    assert agent.stdout is not None
    assert (await asyncio.to_thread(agent.stdout.readline)).strip() == b"starts"
    time.sleep(after_s)
    agent.kill()
    agent.wait()
    agent.stdout.close()
    status = await bench.in_time(backend.inspect(spec.handle))
    assert status is not None
    if status.state is ContainerState.RUNNING:
        await bench.wait_for_output(spec, b"alive")
        assert starts(spec) == 1
    else:
        await asyncio.sleep(2)
        assert starts(spec) == 0
    assert (await backend.inspect(spec.handle)) == status


def test_doctor_finds_no_problems() -> None:
    assert problems() == []


@pytest.mark.parametrize(
    ("code", "failures", "succeeds"),
    [(0x80070015, 4, True), (0x8007048F, 1, True), (0x80070015, 5, False), (0x80070005, 1, False)],
)
async def test_mounting_is_tried_five_times_while_the_disk_is_not_ready(
    bench: Bench, backend: HcsBackend, code: int, failures: int, succeeds: bool
) -> None:
    spec = bench.spec("sh", "-c", "echo up")
    layer = str(HcsFiles(spec.directory).layer.absolute())
    assert call_mock("Rule", "PrepareLayer", layer, str(failures), f"{code:x}", "0").startswith("0")
    if not succeeds:
        with pytest.raises(BackendError, match=f"mounting layer.*{code:08X}"):
            await backend.prepare(spec)
    await backend.prepare(spec)


async def test_layers_are_mounted_one_at_a_time(bench: Bench, backend: HcsBackend) -> None:
    specs = [bench.spec("sh", "-c", "echo up") for _ in range(3)]
    layers = [str(HcsFiles(spec.directory).layer.absolute()) for spec in specs]
    for layer in layers:
        assert call_mock("Rule", "PrepareLayer", layer, "1", "0", "0.5").startswith("0")
    await asyncio.gather(*map(backend.prepare, specs))
    assert call_mock("MostAtOnce", "PrepareLayer", *layers) == "0\x1f1"


async def test_guids_reported_by_windows_are_used(bench: Bench, backend: HcsBackend) -> None:
    spec = bench.spec("sh", "-c", "echo up")
    for requested in networks.requested_ids(backend._index.system_id(spec.handle)):
        assert call_mock("ReplaceId", requested).startswith("0")
    await backend.prepare(spec)
    actual = HcsFiles(spec.directory).network_ids
    assert len(actual) == 2
    assert all(each in call_mock("Left") for each in actual)
    await backend.create(spec)
    await (await bench.agent()).destroy(spec.handle)
    assert not any(each in call_mock("Left") for each in actual)
