"""`make stress KIND=NAME [ARGS=…]` prints the expected duration of a stress test, and runs it."""

import os
import sys
from typing import NoReturn

_FUZZ = ("pytest", "-q", "tests/fuzz", "--timeout=0", "--hypothesis-profile=fuzz")

#: The module with its arguments, the duration on two cores, and what the test does.
KINDS = {
    "chaos": (("tests.stress.chaos",), "5 min (--minutes)", "faults in three BBS members"),
    "storm": (("tests.stress.storm",), "5 min for 2,000 --tasks", "faults in a whole cluster"),
    "powercuts": (("tests.stress.powercuts",), "70 min for 200 --cuts", "power cuts under load"),
    "failovers": (("tests.stress.failover",), "50 min for 50 --faults", "faults under databases"),
    "postgres": (
        ("tests.stress.postgres",),
        "30 min for 30 --faults",
        "faults under db --replicas",
    ),
    "steady": (("tests.stress.steady",), "10 min for 50,000 --requests", "updates under load"),
    "soak": (("tests.stress.soak",), "24 h (--hours)", "growth of memory, files and the store"),
    "fuzz": (_FUZZ, "hours for EXAMPLES=20000", "damaged files and odd arguments"),
    "mutants": (("tests.mutants",), "30 min or more", "one disabled safety check at a time"),
}


def main(arguments: list[str]) -> NoReturn:
    kind, *options = arguments or [""]
    if kind not in KINDS:
        print("Choose a stress test with make stress KIND=NAME:", file=sys.stderr)
        for name, (_, duration, subject) in KINDS.items():
            print(f"  {name:<11}{subject:<39}{duration}", file=sys.stderr)
        sys.exit(2)
    command, duration, _ = KINDS[kind]
    print(f"{kind}: the default duration is {duration}", flush=True)
    os.execv(sys.executable, [sys.executable, "-m", *command, *options])


if __name__ == "__main__":
    main(sys.argv[1:])
