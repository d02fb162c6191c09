"""Injects faults under PostgreSQL and SQLite on replicated volumes, and checks their data.

The exit status is 0 without violations, 1 with violations, and 2 if this host cannot run it.
"""

import argparse
import signal
import sys
import time
from pathlib import Path
from random import Random

from tests import needs
from tests.repo import tree
from tests.stress.failover.cluster import database_cluster
from tests.stress.failover.faults import FAULTS, shuffled_faults
from tests.stress.failover.report import summary_lines, trial_lines
from tests.stress.failover.trials import Trial, TrialRunner


def main() -> int:
    options = _parse_arguments()
    if reason := needs.lacking():
        print(f"make stress KIND=failovers {reason}", file=sys.stderr)
        return 2
    for each in (signal.SIGTERM, signal.SIGHUP):  # SystemExit removes the machines
        signal.signal(each, lambda number, _: sys.exit(128 + number))
    logs = tree.ROOT / f".cache/failovers/{options.seed}"
    print(f"seed {options.seed}; logs in {logs}", flush=True)
    random = Random(options.seed)
    trials: list[Trial] = []
    try:
        _run(options.only or shuffled_faults(random, options.faults), random, logs, trials)
    finally:
        print(*summary_lines(trials), sep="\n")
    return 1 if any(each.violations for each in trials) else 0


def _run(faults: list[str], random: Random, logs: Path, trials: list[Trial]) -> None:
    with database_cluster(logs) as cluster:
        runner = TrialRunner(cluster, random)
        for number, fault in enumerate(faults, 1):
            print(f"{time.strftime('%T')} {number}/{len(faults)} {fault}", flush=True)
            trials.append(trial := runner.run(fault))
            print(*(f"  {line}" for line in trial_lines(trial)), sep="\n", flush=True)
            if trial.violations:
                cluster.save_logs(logs / f"{number}-{fault}")
        for database, clients in cluster.clients.items():
            print(f"{database.name} acknowledged {len(clients.writes)} writes")


def _parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m tests.stress.failover", description=__doc__)
    parser.add_argument("--faults", type=int, default=50, help="number of faults (default: 50)")
    parser.add_argument(
        "--seed",
        type=int,
        default=int(time.time()),
        help="seed for the order and timing of the faults (default: the current time)",
    )
    parser.add_argument(
        "--only", nargs="+", choices=FAULTS, help="inject only these faults, in this order"
    )
    return parser.parse_args()


if __name__ == "__main__":
    sys.exit(main())
