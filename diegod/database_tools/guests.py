"""`guests ROLE` adds a temporary role, whose password is the first line of stdin.

It prints a line, and then holds a lock until it is killed. The server removes a role without one.
"""

import fcntl
import os
import sys
from contextlib import suppress
from pathlib import Path

from diegod.database_tools.layout import GUEST_MARK, RUNTIME
from diegod.database_tools.roles import load_roles
from diegod.database_tools.system import DatabaseToolError, run_main


def held_guests() -> list[str]:
    return [each.name for each in Path(RUNTIME).glob(f"*{GUEST_MARK}*")]


def remove_abandoned_guests() -> None:
    """Remove the roles of lost clients. The next call retries after a failure."""
    for path in (Path(RUNTIME, each) for each in held_guests()):
        with suppress(OSError, DatabaseToolError), path.open() as file:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            load_roles().remove_role(path.name)
            path.unlink()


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
