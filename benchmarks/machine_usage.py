"""Reads the CPU time and disk writes of a test machine with systemd, in total and by process."""

import re
import time
from collections import Counter
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from benchmarks.bbs.processes import TICKS_A_SECOND
from tests.packages.machines.host import SystemdHost

_SECTOR_BYTES = 512
_CGROUPS = Path("/sys/fs/cgroup")
#: A process gets the first name whose pattern matches its cgroup and its command line.
_NAMES = {
    "brain": r"--role=brain\0",
    "BBS member": r"/diegod-control\.service",
    "cell, with the checks that it starts": r"/diegod-cell\.service",
    "systemd and other services": r"/(init\.scope|system\.slice)\b",
    "database: etcd": r"\s\S*etcd\0",
    "database: PostgreSQL": r"\s\S*postgres[:\0]",
    "database: Patroni": r"bin/patroni\0",
    "database: other processes": "",
}


@dataclass(frozen=True)
class Usage:
    """Counters since the machine's start. A process includes its children that have exited."""

    at_s: float
    cpu_s: float
    disk_bytes: int
    cpu_s_by_name: Counter[str]
    dirty_bytes_by_name: Counter[str]


def read_usage(host: SystemdHost) -> Usage:
    """Return the usage of a machine that has a data disk."""
    cgroup = _cgroup_of(host)
    cpu_s: Counter[str] = Counter()
    written: Counter[str] = Counter()
    for directory in (cgroup, *(each.parent for each in cgroup.glob("*/**/cgroup.procs"))):
        with suppress(OSError):  # a health check has just exited
            for pid in (directory / "cgroup.procs").read_text().split():
                with suppress(OSError):
                    name, ticks, size = _read_process(Path("/proc", pid), directory)
                    cpu_s[name] += ticks / TICKS_A_SECOND
                    written[name] += size
    total_s = _field(cgroup / "cpu.stat", "usage_usec") / 1e6
    return Usage(time.monotonic(), total_s, _disk_bytes(host), cpu_s, written)


def _read_process(process: Path, cgroup: Path) -> tuple[str, int, int]:
    identity = f"{cgroup} {(process / 'cmdline').read_text()}"
    name = next(name for name, pattern in _NAMES.items() if re.search(pattern, identity))
    times = (process / "stat").read_text().rpartition(")")[2].split()[11:15]
    return name, sum(map(int, times)), _field(process / "io", "write_bytes:")


def _cgroup_of(host: SystemdHost) -> Path:
    path = re.findall(r"(?m)^0::/(.*)/init\.scope$", Path(f"/proc/{host.pid}/cgroup").read_text())
    return (_CGROUPS / "unified" if (_CGROUPS / "unified").exists() else _CGROUPS) / path[0]


def _disk_bytes(host: SystemdHost) -> int:
    """Return the bytes that the data disk has received, including the file system's journal."""
    mounts = Path(f"/proc/{host.pid}/mountinfo").read_text()
    [device, *_] = re.findall(r" / /var/lib/diegod .* /dev/(loop\d+) ", mounts)
    return int(Path("/sys/block", device, "stat").read_text().split()[6]) * _SECTOR_BYTES


def _field(file: Path, name: str) -> int:
    words = file.read_text().split()
    return int(words[words.index(name) + 1])
