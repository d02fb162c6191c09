"""Injects faults under a replicated database, and checks that it has every acknowledged row.

The exit status is 0 without violations, 1 with violations, and 2 if this host cannot run it.
"""

import argparse
import signal
import sys
import time
from contextlib import ExitStack
from random import Random

from tests import needs
from tests.repo import tree
from tests.stress.failover.cluster import DatabaseCluster, installed_site
from tests.stress.postgres.database import NAME, ReplicatedDatabase
from tests.stress.postgres.faults import FAULTS, run_fault
from tests.stress.postgres.member_faults import MemberFaults


def main():
    options = _parse_arguments()
    if reason := needs.lacking():
        print(f"make stress KIND=postgres {reason}", file=sys.stderr)
        return 2
    for each in (signal.SIGTERM, signal.SIGHUP):  # SystemExit removes the machines
        signal.signal(each, lambda number, _: sys.exit(128 + number))
    logs = tree.ROOT / f".cache/failovers/{options.seed}"
    print(f"seed {options.seed}; logs in {logs}", flush=True)
    with installed_site() as site, ExitStack() as stack:
        database = ReplicatedDatabase(DatabaseCluster(site), stack)
        stack.callback(_save_logs, database, logs)
        database.create()
        database.start_clients()
        run = _run_asynchronously if options.asynchronous else _run
        violations = run(database, Random(options.seed), options)
        count = len(database.clients.writes)
    print(*violations, f"{count} acknowledged writes, {len(violations)} violations", sep="\n")
    return 1 if violations else 0


def _run(database, random, options):
    rounds = (random.sample([*FAULTS], len(FAULTS)) for _ in range(options.faults))
    names = options.only or [name for each in rounds for name in each][: options.faults]
    violations = []
    for number, name in enumerate(names, 1):
        print(f"{time.strftime('%T')} {number}/{len(names)} {name}: ", end="", flush=True)
        pause_s, found = run_fault(database, random, name)
        print(f"writes paused for {pause_s:.1f} s", *found, sep="\n  ", flush=True)
        violations += found
    return violations + database.restore_violations(time.time())


def _run_asynchronously(database, random, _options):
    faults = MemberFaults(database, random)
    database.in_primary("patronictl edit-config --force --quiet --set synchronous_mode=false")
    database.wait_until("it is off", lambda shown: "synchronous" not in str(shown["members"]))
    with faults.repairs:
        faults.partition()
        return database.violations()


def _save_logs(database, directory):
    database.cluster.save_logs(directory)
    logs = database.run(f"logs {NAME} --since 24h -t 2>&1", check=False).stdout
    (directory / "members.log").write_text(logs)


def _parse_arguments():
    parser = argparse.ArgumentParser(prog="python -m tests.stress.postgres", description=__doc__)
    add = parser.add_argument
    add("--faults", type=int, default=30, help="number of faults (default: 30)")
    add("--seed", type=int, default=int(time.time()), help="seed for fault order and timing")
    add("--only", nargs="+", choices=FAULTS, help="inject only these faults, in this order")
    add("--asynchronous", action="store_true", help="test the checker, which must find lost rows")
    return parser.parse_args()


if __name__ == "__main__":
    sys.exit(main())
