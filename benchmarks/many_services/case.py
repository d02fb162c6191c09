"""Runs one case inside its namespaces, and prints the results as JSON."""

import asyncio
import gc
import json
import os
import subprocess
import sys
from pathlib import Path

from benchmarks.many_services import cell, router
from benchmarks.many_services.feed import SHAPES, GeneratedFeed
from benchmarks.many_services.meter import Meter
from benchmarks.many_services.peers import peer_machines
from diegod.telemetry import logs


async def _run(role: str, shape: str, directory: str) -> dict[str, float]:
    feed, meter = GeneratedFeed(SHAPES[shape], for_router=role == "router"), Meter()
    measure = {"cell": cell.measure, "router": router.measure}[role]
    with peer_machines() as peers:
        async with asyncio.timeout(600), asyncio.TaskGroup() as tasks:
            watching = tasks.create_task(meter.watch_loop())
            await measure(feed, meter, peers, Path(directory))
            watching.cancel()
    return meter.results


if __name__ == "__main__":
    if os.getpid() != 1:
        sys.exit("this module needs its own namespaces. Run: make bench ARGS=many_services")
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    logs.configure("console", "error")
    gc.freeze()  # as in a node's processes
    gc.set_threshold(10_000)
    print(json.dumps(asyncio.run(_run(*sys.argv[1:]))))
