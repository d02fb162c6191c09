"""`make test [SUITE=NAME] [ARGS=…]` runs one suite, or the tests that ARGS selects."""

import argparse
import sys
from collections.abc import Sequence

from tools.guard import Guard
from tools.testing.running import run_suite
from tools.testing.suites import QUICK, SUITES

_WRONG_USAGE = 2


def main(arguments: Sequence[str]) -> int:
    parser = argparse.ArgumentParser(prog="make test", add_help=False, allow_abbrev=False)
    parser.add_argument("--suite")
    parser.add_argument("--workers", type=int)
    options, others = parser.parse_known_args(arguments)
    suite = SUITES.get(options.suite)
    if options.suite and suite is None:
        print(f'There is no suite "{options.suite}". Choose one of these:', file=sys.stderr)
        for each in SUITES.values():
            print(f"  {each.name:<10}{each.minutes:>3} min  {each.contents}", file=sys.stderr)
        return _WRONG_USAGE
    if not others:
        suite = suite or QUICK
        print(f"{suite.name}: {suite.contents}; about {suite.minutes} min", flush=True)
    workers = (suite or QUICK).workers if options.workers is None else options.workers
    with Guard() as guard:
        status = run_suite(guard, suite, others, workers)
    return guard.interruption or status


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
