"""Reads the process table: which processes are alive, their start times and their parents.

Pids are reused, so a pid identifies a process only together with its start time and the boot id.
This module uses /proc if it exists, and `ps` otherwise. `spawn` starts processes, and `children`
kills them.
"""

import os
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from diegod.world.programs import run_program

_PROC = Path("/proc")


@dataclass(frozen=True)
class HostProcess:
    pid: int
    parent: int
    session: int  # without /proc, this is the process group
    started: str  # in whatever unit the system has; only compared for equality
    zombie: bool


ProcessTable = Mapping[int, HostProcess]


def process_table() -> dict[int, HostProcess]:
    """Return every visible process on this host, by pid."""
    if not _has_proc():
        return _parse_ps(_ps("-axo"))
    pids = (int(name) for name in os.listdir(_PROC) if name.isdigit())
    return {process.pid: process for pid in pids if (process := _read_stat(pid)) is not None}


def find(pid: int) -> HostProcess | None:
    """Return the process with this pid, or None if it does not exist."""
    if _has_proc():
        return _read_stat(pid)
    return _parse_ps(_ps("-p", str(pid), "-o")).get(pid)


def start_time(pid: int) -> str:
    """Return a process's start time, or "" if it does not exist or is a zombie."""
    process = find(pid)
    return "" if process is None or process.zombie else process.started


def members(table: ProcessTable, leader: int) -> list[int]:
    """Return the live pids in the leader's session, including the leader and all descendants.

    A process that left the session *and* lost its parent (a daemon that forked twice) looks
    unrelated and is not found.
    """
    children: dict[int, list[int]] = {}
    for process in table.values():
        children.setdefault(process.parent, []).append(process.pid)
    found: dict[int, HostProcess] = {}
    waiting = [
        process.pid for process in table.values() if leader in (process.session, process.pid)
    ]
    while waiting:
        pid = waiting.pop()
        if pid not in found:
            found[pid] = table[pid]
            waiting.extend(children.get(pid, ()))
    return sorted(pid for pid, process in found.items() if not process.zombie)


@cache
def boot_id() -> str:
    """Return the unique id of the host's current boot."""
    try:
        return (_PROC / "sys/kernel/random/boot_id").read_text().strip()
    except OSError:
        return _output("sysctl", "-n", "kern.bootsessionuuid").strip()


@cache
def _has_proc() -> bool:
    return (_PROC / "self/stat").exists()


def _read_stat(pid: int) -> HostProcess | None:
    try:
        stat = (_PROC / str(pid) / "stat").read_bytes()
    except OSError:
        return None
    # "pid (name) state ppid pgrp session …"; the name may contain spaces and parentheses.
    fields = stat[stat.rindex(b")") + 2 :].split()
    return HostProcess(
        pid=pid,
        parent=int(fields[1]),
        session=int(fields[3]),
        started=fields[19].decode(),
        zombie=fields[0] in (b"Z", b"X"),
    )


def _ps(*selection: str) -> str:
    return _output("ps", *selection, "pid=,ppid=,pgid=,stat=,lstart=")


def _parse_ps(listing: str) -> dict[int, HostProcess]:
    table = {}
    for line in listing.splitlines():
        pid, parent, group, state, started = line.split(None, 4)
        table[int(pid)] = HostProcess(
            int(pid), int(parent), int(group), started.strip(), state.startswith("Z")
        )
    return table


def _output(*argv: str) -> str:
    try:
        return run_program(argv, 60.0, env={**os.environ, "LC_ALL": "C"}).text
    except OSError:
        return ""
