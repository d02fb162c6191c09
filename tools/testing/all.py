"""`make test-all [SUITE='NAME…']` runs the suites that have not passed yet, and prints a table.

The results are in .cache/test-all. When all suites have passed, the next call starts a new run.
"""

import argparse
import shutil
import sys
import time
from collections.abc import Sequence
from pathlib import Path

from tools.guard import Guard
from tools.testing.results import (
    current_commit,
    load_results,
    read_report,
    save_result,
    table,
    unfinished,
)
from tools.testing.running import ROOT, run_suite
from tools.testing.suites import RELEASE_SUITES, Suite


def main(arguments: Sequence[str], directory: Path = ROOT / ".cache/test-all") -> int:
    known = {suite.name: suite for suite in RELEASE_SUITES}
    parser = argparse.ArgumentParser(prog="make test-all", description=__doc__)
    parser.add_argument("suites", nargs="*", help="run these suites, even if they have passed")
    parser.add_argument("--restart", action="store_true", help="discard the recorded results")
    parser.add_argument("--table", action="store_true", help="only print the recorded results")
    options = parser.parse_args(arguments)
    if unknown := [name for name in options.suites if name not in known]:
        parser.error(f"unknown suite {unknown[0]}; choose from {', '.join(known)}")
    named = [known[name] for name in options.suites]

    interruption = 0
    if not options.table:
        is_complete = not unfinished(RELEASE_SUITES, load_results(directory))
        if options.restart or (is_complete and not named):
            shutil.rmtree(directory, ignore_errors=True)
        directory.mkdir(parents=True, exist_ok=True)
        interruption = _run(named or unfinished(RELEASE_SUITES, load_results(directory)), directory)

    results = load_results(directory)
    print("", *table(RELEASE_SUITES, results), sep="\n")
    if {each.commit for each in results.values()} - {current_commit(ROOT)}:
        print("Some results are of another commit. To repeat all: make test-all ARGS=--restart")
    if unfinished(RELEASE_SUITES, results):
        print(f"To continue: make test-all. The reports are in {directory}.")
    return interruption or int(bool(unfinished(named or RELEASE_SUITES, results)))


def _run(suites: Sequence[Suite], directory: Path) -> int:
    """Return the exit status of an interruption, or 0."""
    for number, suite in enumerate(suites):
        remaining = sum(each.minutes for each in suites[number:])
        print(f"\n{suite.name}: about {suite.minutes} of the remaining {remaining} min", flush=True)
        commit, started = current_commit(ROOT), time.monotonic()
        junit = directory / f"{suite.name}.xml"
        junit.unlink(missing_ok=True)
        with Guard() as guard:
            options = [f"--junitxml={junit}", "-o", "junit_logging=all"]
            options += ["-o", "junit_log_passing_tests=false"]
            status = run_suite(guard, suite, options, suite.workers)
        if guard.interruption:
            return guard.interruption
        save_result(
            directory, suite, read_report(junit, commit, status, time.monotonic() - started)
        )
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
