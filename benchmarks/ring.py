"""The whole ring: tasks a second from desire to COMPLETED, through three members, the brain and two
cells with a backend that does nothing. So what is measured is ours, and no container.
"""

import os
import time
from collections.abc import Awaitable, Iterator
from contextlib import contextmanager
from pathlib import Path

from benchmarks.cluster import Bench, cluster
from benchmarks.specs import a_task
from diegod.client.tasks import Tasks
from diegod.world import RandomIds

_COUNT = 3_000
_ARRAY_SIZE = 10_000

#: Found by the processes of the cluster as any plugin is, by its entry point.
_MODULE = """
from diegod.plugins import BackendPlugin, hookimpl
from diegod.testing.fake_backend import FakeBackend, FakeHost, Script


def make(owner, state_dir, settings):
    return FakeBackend(owner, FakeHost(lambda spec: Script(runs_s=0.0)))


@hookimpl
def diegod_backends():
    yield BackendPlugin(name="nothing", interface_version=1, factory=make)
"""


async def run() -> Iterator[str]:
    with _plugin(Path(__file__).parents[1] / ".cache" / "bench-plugin"):
        async with cluster(members=3, cells=2, backend="nothing") as bench:
            await _completed(bench, "warm", 20)
            lines = await _measured(bench, "tasks", _COUNT, _completed(bench, "task", _COUNT))
            lines += await _measured(bench, "array elements", _ARRAY_SIZE, _array_completed(bench))
    return iter(lines)


async def _measured(bench: Bench, noun: str, count: int, running: Awaitable[None]) -> list[str]:
    before, began = _cpu_s(bench), time.perf_counter()
    await running
    took_s = time.perf_counter() - began
    each_ms = {part: 1000 * (after - before[part]) / count for part, after in _cpu_s(bench).items()}
    return [
        f"{count / took_s:,.0f} {noun} a second from desire to COMPLETED",
        f"{sum(each_ms.values()):.2f} ms of CPU each: "
        + ", ".join(f"{part} {ms:.2f}" for part, ms in sorted(each_ms.items())),
    ]


async def _array_completed(bench: Bench) -> None:
    tasks, definition = Tasks(bench.client, RandomIds(), timeout_s=60.0), a_task("array")
    definition.array.indexes = f"1-{_ARRAY_SIZE}"
    await tasks.desire(definition)
    array = await tasks.wait("array")
    assert array.array.succeeded == _ARRAY_SIZE, array.failure_reason


async def _completed(bench: Bench, name: str, count: int) -> None:
    """Desired in bulk, and seen to be over."""
    tasks = Tasks(bench.client, RandomIds(), timeout_s=60.0)
    guids = [f"{name}-{number}" for number in range(count)]
    async for reply in tasks.desire_many(map(a_task, guids)):
        assert not reply.error_reason, reply.error_message
    async for task in tasks.as_completed(guids):
        assert not task.failed, task.failure_reason


def _cpu_s(bench: Bench) -> dict[str, float]:
    """Of each part of the cluster so far."""
    ticks = os.sysconf("SC_CLK_TCK")
    found = {}
    for name, child in bench.dev.supervisor.children.items():
        fields = Path(f"/proc/{child.pid}/stat").read_text().rpartition(")")[2].split()
        found[name] = (int(fields[11]) + int(fields[12])) / ticks
    return found


@contextmanager
def _plugin(folder: Path) -> Iterator[None]:
    """A distribution that the processes of the cluster find."""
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
