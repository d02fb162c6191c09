"""Detects that the kernel has killed a process at the container's memory limit."""

from contextlib import suppress
from functools import cache
from pathlib import Path

from diegod.database_tools import system


def measure() -> dict[str, str]:
    """Return fields of a `DatabaseReport`."""
    for name in ("memory.events", "memory/memory.oom_control"):  # cgroup v2 and v1
        with suppress(OSError, KeyError):
            lines = Path("/sys/fs/cgroup", name).read_text("utf-8").splitlines()
            if count := int(dict(map(str.split, lines))["oom_kill"]):
                return {"memory_killed_at": _first_seen(count)}
    return {}


@cache
def _first_seen(count: int) -> str:
    limit_mb = system.memory_limit_mb()
    system.log(f"out of memory: a process was killed at the limit of {limit_mb} MB (db update -m)")
    return system.timestamp(system.now())
