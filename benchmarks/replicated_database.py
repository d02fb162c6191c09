"""pgbench on `diegod db`: a single server, one on a replicated volume, and three members.

All archive to SFTP, and only the measured one runs. The client is on the machine of the primary.
The three machines share this host's CPUs and disk.
"""

import json
import re
from contextlib import ExitStack
from statistics import median

from benchmarks.report import figure, ratio
from tests.packages.members import wait_for_output
from tests.stress.failover.cluster import DatabaseCluster, installed_site
from tests.stress.postgres.database import NAME, REPOSITORY, ReplicatedDatabase

_ROUNDS = 3
_TITLES = {"single": "a single server", "volume": "a replicated volume", NAME: "--replicas 3"}
_MEMORY = r"""sh -c 'cat /proc/[0-9]*/smaps_rollup 2>/dev/null | grep ^Pss:'"""


async def run():
    return _lines()


def _lines():
    with installed_site() as site, ExitStack() as stack:
        db = ReplicatedDatabase(DatabaseCluster(site, disk_mb=9000), stack)
        for name in ("single", "volume"):
            db.run(f"db create {name} --size 2g {REPOSITORY}")
        db.run("volume update db_volume_default --replicas 2")
        db.create()
        yield from _memory(db, "single")
        yield from _memory(db, NAME)
        for name in _TITLES:
            _pgbench(db, name, "--initialize --quiet --scale=10")
            db.run(f"lrp stop {name}")
        rates = {name: [] for name in _TITLES}
        for _ in range(_ROUNDS):
            for name, each in rates.items():
                db.run(f"lrp start {name}")
                wait_for_output(db.operator, f"diegod db show {name}", "has the writes until")
                output = _pgbench(db, name, "--client=4 --jobs=2 --time=15")
                each.append(float(re.search(r"tps = ([\d.]+)", output)[1]))
                db.run(f"lrp stop {name}")
    for name, each in rates.items():
        yield f"{figure(_TITLES[name], median(each), 'transactions/s')}   {[*map(round, each)]}"
        if name != "single":
            yield ratio("  compared with a single server", median(each), median(rates["single"]))


def _shown(db, name):
    return json.loads(db.run(f"db show {name} -o json").stdout)


def _pgbench(db, name, options):
    flags = f"--on {_shown(db, name)['cell_id']} {db.client_flags(name)}"
    return db.run(f"task run {flags} -- pgbench {options}").stdout


def _memory(db, name):
    for each in _shown(db, name)["members"] or [{"index": 0, "role": "single server"}]:
        sizes = re.findall(r"\d+", db.run(f"exec {name}/{each['index']} -- {_MEMORY}").stdout)
        yield figure(f"idle memory (PSS): {each['role']}", sum(map(int, sizes)) / 1024, "MB")
