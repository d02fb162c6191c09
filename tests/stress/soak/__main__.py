"""`python -m tests.stress.soak [--hours H] [--judge FILE]`

It exits with 1 if a measurement grows or an operation fails, and with 2 if this machine cannot run
it. The samples are in .cache/soak, one per line, and --judge can evaluate them during the run.
"""

import argparse
import asyncio
import json
import os
import signal
import sys
import time
from contextlib import suppress
from pathlib import Path

from diegod.telemetry import logs
from tests import needs
from tests.stress.soak import connections, shop, site, verdict
from tests.stress.soak.samples import Sample, sampled
from tests.stress.soak.work import Work

KEPT = Path(__file__).parents[3] / ".cache" / "soak"
_SAMPLE_EVERY_S = 20.0
_PROBLEMS_SHOWN = 20


def main(arguments: list[str]) -> int:
    options = _parsed(arguments)
    if options.judge:
        return _judged(options.judge, [])
    if reason := needs.lacking():
        print(f"soak {reason}", file=sys.stderr)
        return 2
    os.environ.setdefault("GRPC_ENABLE_FORK_SUPPORT", "0")
    logs.configure("console", "error")
    folder = KEPT / time.strftime("%Y%m%d-%H%M%S")
    folder.mkdir(parents=True)
    try:
        return asyncio.run(_soak(folder, 3600.0 * options.hours))
    finally:
        site.remove(folder)


async def _soak(folder: Path, lasts_s: float) -> int:
    file = folder / "samples"
    print("Starting the cluster, the database and the app. This takes a few minutes.", flush=True)
    async with shop.cluster(folder / "cluster") as (running, operations):
        print(f"To check it while it runs: python -m tests.stress.soak --judge {file}")
        sys.stdout.flush()
        work = Work(running, operations)
        working = asyncio.create_task(work.run())
        ending = asyncio.Event()
        for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
            asyncio.get_running_loop().add_signal_handler(number, ending.set)
        await _sample(running, file, lasts_s, working, ending)
        working.cancel()
        await asyncio.wait([working])
        problems = [*work.problems]
        if not working.cancelled():
            problems.append(f"the workload stopped: {working.exception()!r}")
        problems += [f"{name} restarted {n} times" for name, n in running.restart_counts().items()]
        problems += running.logged_errors()
    print("\n".join(f"{count:7} {name}" for name, count in sorted(work.done.items())))
    (folder / "problems").write_text("\n".join(problems))
    return _judged(file, problems)


async def _sample(
    running: site.Site,
    file: Path,
    lasts_s: float,
    working: "asyncio.Task[None]",
    ending: asyncio.Event,
) -> None:
    began = time.monotonic()
    with file.open("a") as lines:
        while time.monotonic() < began + lasts_s and not working.done() and not ending.is_set():
            for sample in sampled(running, began):
                lines.write(sample.line() + "\n")
            lines.flush()
            with suppress(TimeoutError):
                await asyncio.wait_for(ending.wait(), _SAMPLE_EVERY_S)


def _judged(file: Path, problems: list[str]) -> int:
    samples = [Sample(**json.loads(line)) for line in file.read_text().splitlines()]
    if not samples:
        problems.append(f"{file} has no samples")
    duration_s = max((sample.at_s for sample in samples), default=0.0)
    print(f"The samples cover {duration_s / 60:.0f} min, including the warm-up.")
    found = verdict.trends(connections.without_replaced(samples))
    print("\n".join(map(str, found)))
    print(verdict.processor_time(samples))
    problems += [f"grows: {trend}" for trend in found if not trend.is_flat]
    for part, age_s in connections.oldest_s(samples).items():
        print(line := f"{part:<10} kept a connection for {age_s / 60:.1f} min")
        if age_s > connections.LIFETIME_S:
            problems.append(line)
    for problem in problems[:_PROBLEMS_SHOWN]:
        print(f"PROBLEM {problem}", file=sys.stderr)
    if len(problems) > _PROBLEMS_SHOWN:
        print(f"… {len(problems)} in all, in {file.with_name('problems')}", file=sys.stderr)
    return 1 if problems else 0


def _parsed(arguments: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m tests.stress.soak", description=__doc__)
    parser.add_argument("--hours", type=float, default=24.0)
    parser.add_argument("--judge", type=Path, metavar="FILE", help="samples of a run")
    return parser.parse_args(arguments)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
