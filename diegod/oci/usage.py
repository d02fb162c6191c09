"""Reads a container's resource usage from its cgroup files (v1 and v2)."""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import Path

from diegod.contracts.exec import Usage
from diegod.oci import host, processes
from diegod.oci.cgroups import Cgroups, read_file


def read_usage(cgroups: Cgroups, path: str) -> Usage | None:
    """Return the usage of a container's cgroup, or None if it no longer exists."""
    groups = [root / path.lstrip("/") for root in cgroups.roots]
    try:
        return _read_v2(groups[0]) if cgroups.version == 2 else _read_v1(groups)
    except FileNotFoundError:
        return None


def _read_v2(group: Path) -> Usage:
    memory = _table(group / "memory.stat")
    used = int(read_file(group / "memory.current"))
    read = written = None
    with suppress(FileNotFoundError):  # the io controller is not always enabled
        devices = [dict(_pairs(line)) for line in read_file(group / "io.stat").splitlines()]
        read = sum(int(device.get("rbytes", 0)) for device in devices)
        written = sum(int(device.get("wbytes", 0)) for device in devices)
    return Usage(
        memory_bytes=max(0, used - memory["inactive_file"]),
        cpu_ns=_table(group / "cpu.stat")["usage_usec"] * 1000,
        processes=int(read_file(group / "pids.current")),
        read_bytes=read,
        written_bytes=written,
    )


def _read_v1(groups: list[Path]) -> Usage:
    """Read the usage from `groups`, which has the container's cgroup in each v1 hierarchy."""

    def text(name: str) -> str:
        for group in groups:
            with suppress(FileNotFoundError):
                return read_file(group / name)
        raise FileNotFoundError(name)

    memory = _numbers(text("memory.stat"))
    read = written = None
    with suppress(FileNotFoundError):
        disks = text("blkio.throttle.io_service_bytes_recursive").splitlines()
        read, written = _sum(disks, "Read"), _sum(disks, "Write")
    return Usage(
        memory_bytes=max(
            0, int(text("memory.usage_in_bytes")) - memory.get("total_inactive_file", 0)
        ),
        cpu_ns=int(text("cpuacct.usage")),
        processes=int(text("pids.current")),
        read_bytes=read,
        written_bytes=written,
    )


async def written_mb(bundle: Path) -> int:
    """Return the MiB that a container has written to its overlay and its anonymous volumes.

    `du` counts hard links once, and skips mounts.
    """
    directories = [
        str(directory) for name in ("upper", "volumes") if (directory := bundle / name).is_dir()
    ]
    du = host.find("du")
    if du is None or not directories:
        return 0
    command = [
        du,
        "--summarize",
        "--block-size=1M",
        "--one-file-system",
        "--total",
        "--",
        *directories,
    ]
    result = await processes.run(command)
    total = result.output.strip().rpartition("\n")[2].split()  # warnings may precede the total
    return int(total[0]) if total and total[0].isdecimal() else 0


def _table(file: Path) -> Mapping[str, int]:
    return _numbers(read_file(file))


def _numbers(text: str) -> dict[str, int]:
    return {name: int(number) for name, number in (line.split() for line in text.splitlines())}


def _pairs(line: str) -> Iterator[tuple[str, str]]:
    """Yield the names and values in a line such as `8:0 rbytes=1 wbytes=2`."""
    for word in line.split()[1:]:
        name, _, value = word.partition("=")
        yield name, value


def _sum(lines: list[str], operation: str) -> int:
    """Sum one operation over lines such as `8:0 Read 4096`, one per disk."""
    return sum(int(line.split()[2]) for line in lines if f" {operation} " in line)
