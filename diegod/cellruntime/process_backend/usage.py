"""Reads the resource usage of plain processes from /proc. Without /proc it reports nothing."""

import os
from collections.abc import Iterable, Mapping
from contextlib import suppress
from pathlib import Path

from diegod.cellruntime.process_backend.processes import members, process_table
from diegod.contracts.exec import Usage

_PROC = Path("/proc")


def read_usage(leaders: Mapping[str, int]) -> dict[str, Usage]:
    """Return the usage of each leader's session, including descendants. This call blocks."""
    if not (_PROC / "self/stat").exists():
        return {}
    table = process_table()
    return {name: _total_usage(members(table, leader)) for name, leader in leaders.items()}


def _total_usage(pids: Iterable[int]) -> Usage:
    page, tick_ns = os.sysconf("SC_PAGE_SIZE"), 1_000_000_000 // os.sysconf("SC_CLK_TCK")
    memory = ticks = count = read = written = 0
    for pid in pids:
        with suppress(OSError):  # the process has exited in the meantime
            stat = (_PROC / str(pid) / "stat").read_bytes()
            fields = stat[stat.rindex(b")") + 2 :].split()
            ticks += sum(map(int, fields[11:15]))  # includes the CPU time of its reaped children
            memory += int(fields[21]) * page
            count += 1
            io_counters = dict(line.split(b": ") for line in _lines(_PROC / str(pid) / "io"))
            read += int(io_counters[b"read_bytes"])
            written += int(io_counters[b"write_bytes"])
    return Usage(memory, ticks * tick_ns, count, read, written)


def _lines(file: Path) -> list[bytes]:
    return file.read_bytes().splitlines()
