"""`guests ROLE` adds a temporary role, whose password is the first line of stdin.

It prints a line, and then holds a lock until it is killed. The server removes a role without one.
"""

import fcntl
import os
import sys
from pathlib import Path

from diegod.database_tools.layout import RUNTIME
from diegod.database_tools.roles import load_roles
from diegod.database_tools.system import run_main


def main(role: str) -> None:
    new = Path(RUNTIME, f"lock-{os.getpid()}")
    lock = os.open(new, os.O_CREAT)
    fcntl.flock(lock, fcntl.LOCK_EX)
    new.replace(Path(RUNTIME, role))
    load_roles().set_roles({role: sys.stdin.readline().strip()})
    os.write(1, b"added\n")
    os.set_inheritable(lock, True)
    os.execv("/bin/cat", ["cat"])  # noqa: S606 - it needs less of the server's memory


if __name__ == "__main__":
    run_main(main)
