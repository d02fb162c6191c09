"""The CPU time and disk writes of three idle machines with a replicated database.

A cluster of the previous release runs concurrently, so that both get the same load of the host.
The memory of a single server follows. DIEGOD_BENCH_IDLE_S shortens the ten minutes.
"""

import asyncio
import os
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack
from pathlib import Path
from statistics import mean

from benchmarks.compare import ROOT, unpacked
from benchmarks.machine import memory_mb
from benchmarks.machine_usage import Usage, read_usage
from tests.packages.machines.host import SystemdHost
from tests.packages.machines.installed import layers_with, package_under_test
from tests.packages.machines.site import new_site
from tests.packages.releases import PREVIOUS_RELEASE, package_of
from tests.stress.failover.cluster import MACHINES, DatabaseCluster
from tests.stress.postgres.database import ReplicatedDatabase

_SETTLES_S = 60.0
_MEASURED_S = 600.0
_PERCENT, _GB_A_DAY = 100, 86_400 / 1e9

#: The counters of each machine, before and after the measurement.
Readings = Sequence[tuple[Usage, Usage]]


async def run() -> Iterator[str]:
    return _lines(float(os.environ.get("DIEGOD_BENCH_IDLE_S", _MEASURED_S)))


def _lines(measured_s: float) -> Iterator[str]:
    with ExitStack() as stack:
        source = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="diegod-bench-")))
        packages = package_of(PREVIOUS_RELEASE, source), package_under_test()
        clusters = [_start_cluster(each, stack) for each in packages]
        time.sleep(_SETTLES_S)
        first = [[*map(read_usage, hosts)] for hosts in clusters]
        time.sleep(measured_s)
        last = [[*map(read_usage, hosts)] for hosts in clusters]
        load = os.getloadavg()[1]
    before, now = ([*zip(*each, strict=True)] for each in zip(first, last, strict=True))
    yield f"{measured_s:.0f} s at a load of {load:.1f}; the mean, then each machine"
    yield f"{'':<42} {PREVIOUS_RELEASE:<28} now"
    yield _row("CPU, % of a core", before, now, lambda usage: usage.cpu_s * _PERCENT)
    names = sorted(now[0][1].cpu_s_by_name)
    for name in names:
        yield _row(f"  {name}", before, now, lambda u, n=name: u.cpu_s_by_name[n] * _PERCENT)
    yield _row("writes to the data disk, GB a day", before, now, lambda u: u.disk_bytes * _GB_A_DAY)
    yield "page cache that each process has modified, GB a day"
    for name in names:
        yield _row(f"  {name}", before, now, lambda u, n=name: u.dirty_bytes_by_name[n] * _GB_A_DAY)
    with unpacked(PREVIOUS_RELEASE) as tree:
        sizes = [asyncio.run(memory_mb(each)) for each in (tree, ROOT)]
    yield f"{'memory of a single server, MB':<42} {sizes[0]:<28.0f} {sizes[1]:.0f}"


def _start_cluster(package: Path, stack: ExitStack) -> list[SystemdHost]:
    directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="diegod-bench-")))
    site = stack.enter_context(new_site(directory / "site", layers_with(package, directory)))
    ReplicatedDatabase(DatabaseCluster(site), stack).create()
    return [site.hosts[name] for name in MACHINES]


def _row(name: str, before: Readings, now: Readings, counter: Callable[[Usage], float]) -> str:
    means, columns = [], []
    for readings in (before, now):
        rates = [(counter(b) - counter(a)) / (b.at_s - a.at_s) for a, b in readings]
        means.append(mean(rates))
        columns.append(f"{means[-1]:5.2f} ({' '.join(f'{each:5.2f}' for each in rates)})")
    ratio = f"{means[1] / means[0]:5.2f} ×" if means[0] >= 0.01 else ""
    return f"{name:<42} {columns[0]:<28} {columns[1]:<28} {ratio}".rstrip()
