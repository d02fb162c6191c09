"""Deletes or updates entries of the kernel's connection tracking with conntrack(8)."""

from collections.abc import Sequence
from contextlib import suppress

from diegod.world.background import find_program
from diegod.world.programs import run_program

_TIMEOUT_S = 30.0
#: This is enough to update an entry for every source port.
_RUNS_MAX = 1000
#: A run also changes nothing if its first entry expires.
_EMPTY_RUNS_MAX = 3


def change_entries(arguments: Sequence[str]) -> None:
    """Apply `-D` or `-U` to all matching entries. Without conntrack, they remain. Blocking.

    conntrack 1.4.7 exits early if an entry expires during a deletion, and after about 85 updates.
    It prints the entries that it has changed, and also fails if there are none.
    """
    if (program := find_program("conntrack")) is None:
        return
    empty_runs = 0
    with suppress(OSError):
        for _ in range(_RUNS_MAX):
            result = run_program([program, *arguments], _TIMEOUT_S)
            empty_runs = 0 if result.stdout else empty_runs + 1
            if result.status == 0 or empty_runs == _EMPTY_RUNS_MAX:
                return
