"""The `diegod` command line: argument parsing, output and exit statuses.

It reaches a cluster only through `diegod.client`. Data goes to stdout, everything else to stderr.
Does not belong here: the steps of a deployment (`diegod.deploy`), and connection handling.
"""

import gc
import os
import sys


def main() -> None:
    """Run the `diegod` command and exit with its status."""
    # With Python's default threshold of 700, garbage collection takes a tenth of the start-up time.
    gc.set_threshold(100_000)
    # gRPC reads this at import. Without it, gRPC logs to the user's terminal.
    os.environ.setdefault("GRPC_VERBOSITY", "NONE")
    from diegod.cli.app import run

    status = run(sys.argv[1:])
    gc.freeze()  # otherwise Python scans all imported objects several times at exit
    sys.exit(status)
