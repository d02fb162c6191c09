"""Creates and removes the cgroups of a test machine, below the cgroups of the test run."""

import contextlib
import os
import random
from collections.abc import Iterator
from pathlib import Path

from tests.cluster.waiting import until

_ROOT = Path("/sys/fs/cgroup")


def create_cgroups(name: str) -> list[Path]:
    cgroups = [parent / name for parent in _parents()]
    for cgroup in cgroups:
        cgroup.mkdir()
        if (cgroup / "cpuset.cpu_exclusive").exists():  # a new cpuset of cgroup v1 has no CPUs
            for file in ("cpuset.cpus", "cpuset.mems"):
                (cgroup / file).write_text((cgroup.parent / file).read_text())
            (cgroup / "cgroup.clone_children").write_text("1")
    return cgroups


def limit(cgroups: list[Path], memory_mb: int, cpus: int) -> None:
    """Set the limits, where 0 means unlimited.

    The CPUs are chosen at random, so that concurrent machines do not all share one. The machine has
    priority on them, or the other tests would leave it only a fraction of the CPUs that it claims.
    """
    values = {}
    if memory_mb:
        names = ("memory.limit_in_bytes", "memory.memsw.limit_in_bytes", "memory.max")
        values = dict.fromkeys(names, memory_mb << 20) | {"memory.swap.max": 0}
    if cpus:
        chosen = random.sample(sorted(os.sched_getaffinity(0)), cpus)
        values["cpuset.cpus"] = ",".join(map(str, chosen))
        values |= {"cpu.shares": 10 * 1024, "cpu.weight": 10 * 100}
    files = [each / name for name in values for each in cgroups if (each / name).exists()]
    missing = {name.split(".")[0] for name in values} - {each.name.split(".")[0] for each in files}
    assert not missing, f"this host lacks the cgroup controllers {missing}"
    for file in files:
        file.write_text(str(values[file.name]))


def freeze(cgroups: list[Path]) -> None:
    states = {"freezer.state": "FROZEN", "cgroup.freeze": "1"}  # cgroup v1 and v2
    file = next(each / name for name in states for each in cgroups if (each / name).exists())
    file.write_text(states[file.name])


def thaw(cgroups: list[Path]) -> None:
    """Thaw the cgroups. A process that cgroup v1 has frozen does not exit on SIGKILL."""
    for cgroup in cgroups:
        with contextlib.suppress(OSError):  # only cgroup v2 has it
            (cgroup / "cgroup.freeze").write_text("0")
        for directory, _, files in os.walk(cgroup):
            if "freezer.state" in files:
                with contextlib.suppress(OSError):  # the cgroup was just removed
                    Path(directory, "freezer.state").write_text("THAWED")


def remove_cgroups(cgroups: list[Path]) -> None:
    until(f"{cgroups[0].name} is removed", lambda: all(map(_try_remove, cgroups)), 60)


def _try_remove(cgroup: Path) -> bool:
    for directory, _, _ in os.walk(cgroup, topdown=False):
        with contextlib.suppress(OSError):  # its last process is still exiting
            os.rmdir(directory)
    return not cgroup.exists()


def _parents() -> Iterator[Path]:
    if (_ROOT / "cgroup.controllers").exists():
        yield _ROOT  # in cgroup v2, a cgroup with processes cannot delegate its controllers
        return
    for line in Path("/proc/self/cgroup").read_text().splitlines():
        _, controllers, path = line.split(":", 2)
        hierarchy = _ROOT / (controllers.removeprefix("name=") or "unified")
        if hierarchy.exists():
            yield hierarchy / path.lstrip("/")
