"""Measures end-to-end task throughput, from request to COMPLETED.

The cluster has three members, a brain, and two cells with a no-op backend, so the result shows
diegod's overhead without any container.
"""

import os
import time
from collections.abc import Awaitable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

from benchmarks.dev import running_dev
from benchmarks.report import figure
from benchmarks.specs import a_task
from diegod.client import Client

_COUNT = 2_000

#: The cluster's processes find this module through its entry point, like any plugin.
_MODULE = """
from diegod.plugins import BackendPlugin, hookimpl
from diegod.testing.fake_backend import FakeBackend, FakeHost, Script


def make(owner, state_dir, settings):
    return FakeBackend(owner, FakeHost(lambda spec: Script(runs_s=0.0)))


@hookimpl
def diegod_backends():
    yield BackendPlugin(name="nothing", interface_version=1, factory=make)
"""


async def run() -> list[str]:
    plugin = Path(__file__).parents[1] / ".cache" / "bench-plugin"
    with _plugin(plugin), running_dev("nothing", members=3, cells=2) as dev:
        pids = {name: part["pid"] for name, part in dev.parts().items() if name != "router"}
        async with dev.client() as client:
            await _completed(client, "warm", 20)
            lines = await _measured(pids, "tasks", _completed(client, "task", _COUNT))
            lines += await _measured(pids, "array elements", _array_completed(client))
    return lines


async def _measured(pids: Mapping[str, int], noun: str, running: Awaitable[None]) -> list[str]:
    before, began = {name: _cpu_s(pid) for name, pid in pids.items()}, time.perf_counter()
    await running
    took_s = time.perf_counter() - began
    each_ms = {name: 1000 * (_cpu_s(pid) - before[name]) / _COUNT for name, pid in pids.items()}
    return [
        figure(f"{noun}, from submission to completion", _COUNT / took_s, "tasks/s"),
        figure(f"  CPU time for each of the {noun}", sum(each_ms.values()), "ms"),
        "    of which: " + ", ".join(f"{part} {ms:.2f}" for part, ms in sorted(each_ms.items())),
    ]


async def _array_completed(client: Client) -> None:
    definition = a_task("array")
    definition.array.indexes = f"1-{_COUNT}"
    await client.tasks.desire(definition)
    array = await client.tasks.wait("array")
    assert array.array.succeeded == _COUNT, array.failure_reason


async def _completed(client: Client, name: str, count: int) -> None:
    """Submit the tasks in bulk, and wait for all of them."""
    guids = [f"{name}-{number}" for number in range(count)]
    async for reply in client.tasks.desire_many(map(a_task, guids)):
        assert not reply.error_reason, reply.error_message
    async for task in client.tasks.as_completed(guids):
        assert not task.failed, task.failure_reason


def _cpu_s(pid: int) -> float:
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


@contextmanager
def _plugin(folder: Path) -> Iterator[None]:
    """Create a plugin distribution that the cluster's processes can discover."""
    facts = folder / "bench_nothing-1.dist-info"
    facts.mkdir(parents=True, exist_ok=True)
    (folder / "bench_nothing.py").write_text(_MODULE)
    (facts / "METADATA").write_text("Metadata-Version: 2.1\nName: bench-nothing\nVersion: 1\n")
    (facts / "entry_points.txt").write_text("[diegod]\nnothing = bench_nothing\n")
    before = os.environ.get("PYTHONPATH")
    os.environ["PYTHONPATH"] = os.pathsep.join(filter(None, [str(folder), before]))
    try:
        yield
    finally:
        if before is None:
            del os.environ["PYTHONPATH"]
        else:
            os.environ["PYTHONPATH"] = before
