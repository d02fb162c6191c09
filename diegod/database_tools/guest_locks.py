"""Finds the temporary roles of the program `guests` by their lock files."""

import fcntl
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from diegod.database_tools.layout import GUEST_MARK, RUNTIME
from diegod.database_tools.system import DatabaseToolError


def held_guests() -> list[str]:
    return [each.name for each in Path(RUNTIME).glob(f"*{GUEST_MARK}*")]


def remove_abandoned_guests(remove_role: Callable[[str], None]) -> None:
    """Remove the roles of lost clients. The next call retries after a failure."""
    for path in (Path(RUNTIME, each) for each in held_guests()):
        with suppress(OSError, DatabaseToolError), path.open() as file:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            remove_role(path.name)
            path.unlink()
