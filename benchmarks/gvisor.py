"""Compares a sandbox under gVisor with one under runc, on one cell: its start and its memory."""

import asyncio
import time
from collections import defaultdict
from statistics import median

from benchmarks.dev import running_dev
from benchmarks.report import figure, ratio
from benchmarks.specs import BUSYBOX
from diegod.sdk import AsyncCluster

_COUNT = 20
#: The cell removes the previous sandbox, and prepares the next network, in this time.
_PAUSE_S = 0.4
_BACKENDS = ("gvisor", "runc")
_FIGURES = (
    ("a new sandbox, until its first output", "ms"),
    ("one more command in it", "ms"),
    ("its memory when idle", "MB"),
)


async def run() -> list[str]:
    samples: defaultdict[str, list[tuple[float, float, float]]] = defaultdict(list)
    with running_dev("runc,gvisor") as dev:
        async with AsyncCluster(dev.client()) as sdk:
            for backend in _BACKENDS * _COUNT:
                samples[backend].append(await _sandbox(sdk, backend))
                await asyncio.sleep(_PAUSE_S)
    lines = []
    for number, (name, unit) in enumerate(_FIGURES):
        medians = {x: median(each[number] for each in samples[x]) for x in _BACKENDS}
        lines += [figure(f"{backend}: {name}", value, unit) for backend, value in medians.items()]
        lines.append(ratio("  ratio", *medians.values()))
    return lines


async def _sandbox(sdk: AsyncCluster, backend: str) -> tuple[float, float, float]:
    began = time.perf_counter()
    async with sdk.sandbox(BUSYBOX, backend=backend) as box:
        assert (await box.exec(["echo", "first"])).stdout_bytes == b"first\n"
        first = time.perf_counter()
        await box.exec(["true"], check=True)
        second = time.perf_counter()
        [cell] = (await sdk.client.cells.usage()).cells
        memory_mb = max(each.usage.memory_bytes for each in cell.containers) / 2**20
        return 1000 * (first - began), 1000 * (second - first), memory_mb
