"""Resource usage, read from cgroup files in the kernel's formats."""

from pathlib import Path

from diegod.contracts.exec import Usage
from diegod.oci.cgroups import Cgroups
from diegod.oci.usage import read_usage


def write(directory: Path, **files: str) -> None:
    directory.mkdir(parents=True, exist_ok=True)
    for name, text in files.items():
        (directory / name.replace("__", ".")).write_text(text)


def test_usage_is_read_from_cgroup_v2(tmp_path: Path) -> None:
    files = {
        "memory__current": "5000\n",
        "memory__stat": "anon 3000\ninactive_file 1500\n",
        "cpu__stat": "usage_usec 7\nuser_usec 7\n",
        "pids__current": "3\n",
        "io__stat": "8:0 rbytes=10 wbytes=20 rios=1\n8:16 rbytes=1 wbytes=2\n7:0\n",
    }
    write(tmp_path / "diegod/x", **files)
    cgroups = Cgroups(2, (tmp_path,), True)
    assert read_usage(cgroups, "/diegod/x") == Usage(3500, 7000, 3, 11, 22)
    (tmp_path / "diegod/x/io.stat").unlink()
    assert read_usage(cgroups, "/diegod/x") == Usage(3500, 7000, 3)
    assert read_usage(cgroups, "/diegod/gone") is None


def test_usage_is_read_from_cgroup_v1(tmp_path: Path) -> None:
    roots = tuple(tmp_path / name for name in ("memory", "cpuacct", "pids", "blkio"))
    memory, cpuacct, pids, blkio = (root / "diegod/x" for root in roots)
    write(memory, memory__usage_in_bytes="5000\n", memory__stat="total_inactive_file 1500\n")
    write(cpuacct, cpuacct__usage="7000\n")
    write(pids, pids__current="3\n")
    disks = "8:0 Read 10\n8:0 Write 20\n8:0 Total 30\n8:16 Read 1\nTotal 31\n"
    write(blkio, blkio__throttle__io_service_bytes_recursive=disks)
    assert read_usage(Cgroups(1, roots, True), "/diegod/x") == Usage(3500, 7000, 3, 11, 20)
