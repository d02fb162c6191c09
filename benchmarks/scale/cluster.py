"""Starts members, a brain and processes of hollow cells, and reads what each of them has used."""

import asyncio
import json
import os
import sys
import time
from collections import Counter
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from unittest.mock import patch

from benchmarks.cluster import cluster
from benchmarks.specs import an_lrp
from diegod.client.domains import Domains
from diegod.client.lrps import Lrps
from diegod.world import RandomIds

_PROJECT = Path(__file__).parents[2]
#: The share of the capacity that the instances use.
_USED = 0.8


@dataclass(frozen=True)
class Shape:
    cells: int
    lrps: int
    instances_each: int = 50
    domains: int = 1  # several domains are isolated
    members: int = 3
    lease_ttl_s: int = 10

    @property
    def instances(self):
        return self.lrps * self.instances_each

    def __str__(self):
        return (
            f"cells {self.cells:,}, instances {self.instances:,}, LRPs {self.lrps:,}, "
            f"domains {self.domains}, members {self.members}, lease {self.lease_ttl_s} s"
        )


@dataclass(frozen=True)
class Usage:
    seconds: float
    cpu_s: Counter
    counts: Counter

    def __sub__(self, other):
        seconds = self.seconds - other.seconds
        return Usage(seconds, self.cpu_s - other.cpu_s, self.counts - other.counts)


class ScaleCluster:
    def __init__(self, bench, shape):
        self.dev, self.client, self.shape = bench.dev, bench.client, shape
        self.lrps = Lrps(bench.client, RandomIds(), 60)
        self.agents = []

    async def desire(self, number):
        definition = an_lrp(f"lrp-{number}", self.shape.instances_each)
        definition.domain = f"team-{number % self.shape.domains}"
        definition.ports.add(container_port=8080)
        await self.lrps.desire(definition)

    async def counts(self):
        total = Counter()
        for each in await asyncio.gather(*map(_counts_of, self.agents)):
            total.update(each)
        return total

    async def usage(self):
        counts, cpu_s = await self.counts(), Counter(client=time.process_time())
        for name, pid in self._pids():
            fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
            cpu_s[name] += (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")
        return Usage(time.monotonic(), cpu_s, counts)

    def memory_mb(self):
        """Return the memory usage without mapped files, such as the store."""
        found = Counter()
        for name, pid in self._pids():
            status = Path(f"/proc/{pid}/status").read_text()
            found[name] += int(status.partition("RssAnon:")[2].split()[0]) // 1024
        return found

    async def lose_last_cells(self):
        """Kill a tenth of the cells, and return the number of their instances."""
        process = self.agents.pop()
        starts = (await _counts_of(process))["starts"]
        await _kill(process)
        return starts

    def _pids(self):
        roles = [(name, child.pid) for name, child in self.dev.supervisor.children.items()]
        return [each for each in roles if each[1]] + [("agents", p.pid) for p in self.agents]


@asynccontextmanager
async def scale_cluster(shape, root):
    async with AsyncExitStack() as stack:
        stack.enter_context(patch.dict(os.environ, DIEGOD_BBS__LEASE_TTL_S=str(shape.lease_ttl_s)))
        bench = await stack.enter_async_context(cluster(shape.members, 0, "exec", root))
        scale, domains = ScaleCluster(bench, shape), Domains(bench.client, RandomIds(), 60)
        for number in range(shape.domains) if shape.domains > 1 else ():
            await domains.isolate(f"team-{number}")
        log = stack.enter_context((root / "agents.log").open("w"))
        containers = int(shape.instances / shape.cells / _USED) + 1
        for first, count in _groups(shape.cells):
            arguments = ("-m", "benchmarks.scale.agents", root, first, count, containers)
            pipes = {"stdin": asyncio.subprocess.PIPE, "stdout": asyncio.subprocess.PIPE}
            process = await asyncio.create_subprocess_exec(
                sys.executable,
                *map(str, arguments),
                **pipes,
                stderr=log,
                cwd=_PROJECT,
                start_new_session=True,
            )
            stack.push_async_callback(_kill, process)
            scale.agents.append(process)
        try:
            await scale.counts()
        except ChildProcessError as error:
            error.add_note((root / "agents.log").read_text()[-4000:])
            raise
        yield scale


def _groups(cells):
    """Divide the cells among processes. The last process gets a tenth of the cells."""
    last = cells - max(1, cells // 10)
    yield from ((first, min(300, last - first)) for first in range(0, last, 300))
    yield last, cells - last


async def _counts_of(process):
    process.stdin.write(b"\n")
    if not (line := await process.stdout.readline()):
        raise ChildProcessError("a process of agents has exited")
    return json.loads(line)


async def _kill(process):
    with suppress(ProcessLookupError):
        process.kill()
    await process.wait()
