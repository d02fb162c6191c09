"""Reads the CPU time and memory usage of a process from the kernel."""

import os
import time
from array import array
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path

from benchmarks.bbs.side import Side

TICKS_A_SECOND = os.sysconf("SC_CLK_TCK")
_MIB_IN_KIB = 1024.0
#: See Documentation/admin-guide/mm/pagemap.rst.
_PAGE_BYTES, _ENTRY_BYTES = os.sysconf("SC_PAGE_SIZE"), 8
_IS_PRESENT, _PLACE = 1 << 63, (1 << 55) - 1
PAGES_A_MB = 1024 * 1024 / _PAGE_BYTES


def cpu_s(pid: int) -> float:
    """Return the total user and system CPU time of all threads of the process."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / TICKS_A_SECOND


def pss_mb(pid: int) -> float:
    """Return the proportional set size: private memory plus a share of the shared memory."""
    return _line_mb(pid, "smaps_rollup", "Pss:")


def pages_of(pid: int) -> set[int]:
    """Return the physical frame numbers of the process's resident pages. Needs root.

    The union for several processes is their total memory usage. Each shared page is counted once
    and in full, even if other processes also map it.
    """
    found: set[int] = set()
    with Path(f"/proc/{pid}/maps").open() as areas, Path(f"/proc/{pid}/pagemap").open("rb") as map_:
        for line in areas:
            first, last = (int(each, 16) for each in line.split()[0].split("-"))
            if "[vsyscall]" in line:
                continue  # this mapping belongs to the kernel
            map_.seek(first // _PAGE_BYTES * _ENTRY_BYTES)
            entries = array("Q", map_.read((last - first) // _PAGE_BYTES * _ENTRY_BYTES))
            found.update(each & _PLACE for each in entries if each & _IS_PRESENT)
    return found


def rss_anon_mb(pid: int) -> float:
    """Return the resident memory without mapped files, since the kernel can drop LMDB's pages."""
    return _line_mb(pid, "status", "RssAnon:")


def _line_mb(pid: int, file: str, name: str) -> float:
    for line in Path(f"/proc/{pid}/{file}").read_text().splitlines():
        if line.startswith(name):
            return int(line.split()[1]) / _MIB_IN_KIB
    raise LookupError(f"{name} in /proc/{pid}/{file}")


@dataclass
class Spent:
    """The elapsed time of an operation, and the CPU time of this client and of each member."""

    wall_s: float = 0.0
    client_s: float = 0.0
    members_s: dict[str, float] = field(default_factory=dict)

    @property
    def member_s(self) -> float:
        """The mean CPU time per member."""
        return sum(self.members_s.values()) / max(1, len(self.members_s))

    @property
    def busiest_s(self) -> float:
        return max(self.members_s.values(), default=0.0)


class Meter:
    """Accumulates the time spent in its `with` blocks. Each of the two clusters has one."""

    def __init__(self, side: Side) -> None:
        self._side = side
        self.spent = Spent(members_s=dict.fromkeys(side.members, 0.0))

    def __enter__(self) -> None:
        self._before = self._now()

    def __exit__(self, *_: object) -> None:
        before, after = self._before, self._now()
        self.spent.wall_s += after.wall_s - before.wall_s
        self.spent.client_s += after.client_s - before.client_s
        for member, cpu in after.members_s.items():
            self.spent.members_s[member] += cpu - before.members_s[member]

    def _now(self) -> Spent:
        members = {member: cpu_s(self._side.pid(member)) for member in self._side.members}
        return Spent(time.perf_counter(), time.process_time(), members)


def meters(sides: Sequence[Side]) -> dict[str, Meter]:
    return {side.name: Meter(side) for side in sides}
