"""pgbench on a replicated volume and on a plain volume of the same machine, in alternating rounds.

The replica's machine shares this host's CPUs and disk, which lowers the replicated result.
"""

import json
import math
import os
import re
import time
from collections.abc import Iterator
from statistics import median

from benchmarks.report import ratio
from diegod.models.replication.timing import SNAPSHOT_EVERY_S
from tests.cluster.waiting import until
from tests.packages import members
from tests.packages.host import SystemdHost
from tests.stress.failover.cluster import WAIT_S, installed_site, load_average
from tests.stress.failover.databases import POSTGRES, DatabaseImages

ROUNDS = int(os.environ.get("PGBENCH_ROUNDS", "4"))
DURATION_S = int(os.environ.get("PGBENCH_SECONDS", "20"))
SCALE = 10
CLIENTS = 4
TARGET = 0.7

_VOLUME_FLAGS = {"plain": "", "replicated": "--replicas 2"}


async def run() -> Iterator[str]:
    return _lines()


def _lines() -> Iterator[str]:
    yield f"pgbench: scale {SCALE}, {CLIENTS} clients, {ROUNDS} rounds of {DURATION_S} s"
    rates: dict[str, list[float]] = {name: [] for name in _VOLUME_FLAGS}
    with installed_site() as site:
        [host] = site.cluster(1)
        DatabaseImages(site.shared).install(POSTGRES, host)
        for port, name in enumerate(rates, POSTGRES.port):
            _create_database(host, name, port)
        members.join(host, site.boot("m2", 2), "cell")
        for number in range(ROUNDS):
            for name in sorted(rates, reverse=number % 2 == 1):
                _wait_until_idle(host)
                rates[name].append(_transactions_per_s(host, name))
                yield (
                    f"  {name:<12}{rates[name][-1]:7.0f} transactions/s, load average "
                    f"{load_average():.1f}, replication lag {_lag_s(host):.1f} s"
                )
    title = f"  replicated / plain, medians (target {TARGET} ×)"
    yield ratio(title, median(rates["replicated"]), median(rates["plain"]))


def _create_database(host: SystemdHost, name: str, port: int) -> None:
    host.run(f"diegod volume create {name} --size 2048 {_VOLUME_FLAGS[name]}")
    POSTGRES.start(host, name, port)
    script = f"until pg_isready; do sleep 0.5; done; pgbench -i -q -s {SCALE}; psql -c checkpoint"
    host.run(f"diegod exec {name}/0 -- sh -ec '{script}'")


def _transactions_per_s(host: SystemdHost, name: str) -> float:
    output = host.run(f"diegod exec {name}/0 -- pgbench -n -c {CLIENTS} -T {DURATION_S}").stdout
    [rate] = re.findall(r"^tps = ([\d.]+)", output, re.MULTILINE)
    return float(rate)


def _wait_until_idle(host: SystemdHost) -> None:
    """The transfers of one round must not slow down the next round."""
    time.sleep(2 * SNAPSHOT_EVERY_S)
    until("the replica has caught up", lambda: _lag_s(host) < 2 * SNAPSHOT_EVERY_S, WAIT_S)


def _lag_s(host: SystemdHost) -> float:
    status = json.loads(host.run("diegod volume show replicated -o json").stdout)
    replicas = [each for folder in status.get("replication", []) for each in folder["replicas"]]
    lags_s = (each["lag_ms"] / 1000 for each in replicas if each["lag_ms"] is not None)
    return max(lags_s, default=math.inf)
