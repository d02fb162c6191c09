"""`python -m tests.mutants [NAME…]` prints the tests that kill each mutant.

It exits with 1 if a mutant survives or its target is missing, and with 2 for an unknown name.
"""

import argparse
import os
import sys
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from itertools import repeat

from tests.mutants import report
from tests.mutants.mutant import Mutant
from tests.mutants.table import MUTANTS
from tests.mutants.trial import judge, sound

_WRONG_USAGE = 2


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.mutants", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME", help="a mutant's name, or a prefix")
    parser.add_argument("--list", action="store_true", help="only list what each mutant breaks")
    parser.add_argument("--no-seeds", action="store_true", help="skip the simulations")
    wanted = parser.parse_args(arguments)
    chosen = _chosen(wanted.names)
    if not chosen:
        print(f"no mutant's name starts with {' or '.join(wanted.names)}", file=sys.stderr)
        return _WRONG_USAGE
    if wanted.list:
        for mutant in chosen:
            print(f"{mutant.name} ({mutant.of}): {mutant.breaks}")
        return 0
    return _try(chosen, not wanted.no_seeds)


def _chosen(names: Sequence[str]) -> list[Mutant]:
    return [
        mutant
        for mutant in MUTANTS.values()
        if not names or any(mutant.name.startswith(name) for name in names)
    ]


def _try(chosen: Sequence[Mutant], seeds: bool) -> int:
    began = time.monotonic()
    if complaint := sound(chosen):
        print(complaint)
        print("these tests fail without a mutant, so fix them first")
        return 1
    verdicts = []
    with ThreadPoolExecutor(os.cpu_count() or 1) as pool:
        for verdict in pool.map(judge, chosen, repeat(seeds)):
            verdicts.append(verdict)
            print(report.line(verdict), flush=True)
    print(report.summary(verdicts, time.monotonic() - began))
    return 1 if any(verdict.complaints for verdict in verdicts) else 0


if __name__ == "__main__":
    sys.exit(main())
