"""What a local backup of a volume costs: its time, CPU time, disk writes and pause.

A container writes to one file of the volume all the time, so each backup has to pause it. The
baseline is restic on the same files, which neither copies them nor gets a consistent state.
"""

import asyncio
import os
import subprocess
import tempfile
import time
from collections.abc import AsyncIterator
from pathlib import Path

from benchmarks.dev import running_dev
from benchmarks.report import figure, ratio
from tests.cluster.dev import Dev
from tests.cluster.waiting import until

#: By title: the number of files that do not change, their size in KB, and that of the busy file.
_CASES = {
    "50 MB in 1 file": (0, 0, 50_000),
    "400 MB in 2,000 files": (2000, 200, 1000),
    "2 GB in 20 files": (19, 100_000, 100_000),
}
_WRITER = """
for n in $(seq {0}); do head -c {1}000 /dev/urandom >/data/$n; done
head -c {2}000 /dev/urandom >/data/new; sync; mv /data/new /data/busy
while :; do echo $RANDOM 1<>/data/busy; sleep 0.01; done
"""
_SETTLE_S = 3.0


async def run() -> list[str]:
    with running_dev() as dev:
        return [line for title in _CASES async for line in _case(dev, title)]


async def _case(dev: Dev, title: str) -> AsyncIterator[str]:
    name, script = f"v{_CASES[title][0]}", _WRITER.format(*_CASES[title])
    dev.run("volume", "create", name, "--size", "4096").succeeded()
    dev.run("lrp", "run", name, "-v", f"{name}:/data", "--", "sh", "-c", script).succeeded()
    async with dev.client() as client:
        [folder] = next(
            x.volume.folders for x in await client.volumes.list() if x.volume.name == name
        )
    [data] = dev.directory.glob(f"**/volumes/{folder.folder_id}/data")
    until("its files", (data / "busy").exists, 240)
    for which in ("first", "next", "unchanged"):
        if which == "unchanged":
            dev.run("lrp", "rm", "-y", name).succeeded()
            await asyncio.sleep(_SETTLE_S)
            await _back_up(dev, name, data)
        took_s, cpu_s, written_mb, pause_s = await _back_up(dev, name, data)
        yield figure(f"{title}, {which} backup: time", took_s, "s")
        yield figure(f"{title}, {which} backup: CPU time", cpu_s, "s")
        yield figure(f"{title}, {which} backup: disk writes", written_mb, "MB")
        if which != "unchanged":
            yield figure(f"{title}, {which} backup: longest pause", pause_s * 1000, "ms")
        if which == "first":
            yield ratio(f"{title}, first backup: time ÷ restic alone", took_s, _restic_s(data))


async def _back_up(dev: Dev, name: str, data: Path) -> tuple[float, float, float, float]:
    """Return the time, the CPU time, the written MB, and the longest time without a write."""
    process = Path(f"/proc/{dev.parts()['cell-1']['pid']}")
    async with dev.client() as client:
        (cpu_s, written_mb), started_at = _usage(process), time.monotonic()
        backup = asyncio.create_task(client.volumes.back_up(name))
        writes = set[int]()
        while not backup.done():
            writes.add((data / "busy").stat().st_mtime_ns)
            await asyncio.sleep(0.005)
        backup.result()
    took_s, (cpu_after_s, written_after_mb) = time.monotonic() - started_at, _usage(process)
    ordered = sorted(writes)
    pause_ns = max(map(int.__sub__, ordered[1:], ordered), default=0)
    return took_s, cpu_after_s - cpu_s, written_after_mb - written_mb, pause_ns / 1e9


def _usage(process: Path) -> tuple[float, float]:
    """Return the CPU time and the written MB of the cell's agent and its finished children."""
    ticks = sum(map(int, (process / "stat").read_text().rpartition(")")[2].split()[11:15]))
    io = dict(line.split(": ") for line in (process / "io").read_text().splitlines())
    written = int(io["write_bytes"]) - int(io["cancelled_write_bytes"])
    return ticks / os.sysconf("SC_CLK_TCK"), written / 1e6


def _restic_s(data: Path) -> float:
    with tempfile.TemporaryDirectory() as repository:
        environment = {**os.environ, "RESTIC_PASSWORD": "pw", "RESTIC_REPOSITORY": repository}
        started_at = time.monotonic()
        for command in (["init"], ["backup", "--no-cache", str(data)]):
            subprocess.run(
                ["restic", "-q", *command], env=environment, check=True, capture_output=True
            )
        return time.monotonic() - started_at
