"""Lists, kills and removes cgroups (v1 and v2) through their files, and detects OOM kills.

runc creates the cgroups and writes their limits, except for the one that would otherwise block it.
Paths have the form of runc's `cgroupsPath`, `/diegod/SHORT/HANDLE`, under the v2 root or under each
v1 controller.
"""

import asyncio
import errno
import os
import signal
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from diegod.contracts.backend import BackendError

from diegod_runc.small_files import tell_kernel

_ROOT = Path("/sys/fs/cgroup")
_HOLD_TRIES_MAX = 5
_REMOVE_TRIES_MAX = 500
_REMOVE_PAUSE_S = 0.01


@dataclass(frozen=True)
class Cgroups:
    version: int
    roots: tuple[Path, ...]  # one for version 2, one a controller for version 1
    swap_limit: bool  # whether this kernel counts swap

    @classmethod
    def detect(cls, root: Path = _ROOT) -> "Cgroups":
        """What this host has. The hybrid layout counts as version 1, as it does for runc."""
        if (root / "cgroup.controllers").exists():
            return cls(2, (root,), True)
        roots = tuple(sorted(one for one in _folders(root) if (one / "cgroup.procs").exists()))
        return cls(1, roots, (root / "memory/memory.memsw.limit_in_bytes").exists())

    def lacking(self) -> list[str]:
        """Controllers without which runc makes no container, or can't limit it."""
        if self.version == 2:
            offered = (self.roots[0] / "cgroup.controllers").read_text().split()
        else:  # version 1 has a folder a controller, some for several: "cpu,cpuacct"
            offered = [name for root in self.roots for name in root.name.split(",")]
        return [name for name in ("cpu", "memory", "pids") if name not in offered]

    def make_room(self) -> None:
        """In a container of its own on version 2: let groups below the root have controllers.

        The kernel gives them only to groups without processes, and there all processes begin in the
        root. On the host itself, whose root has no `cgroup.type`, nothing is to be done.
        """
        root = self.roots[0]
        if self.version == 1 or not (root / "cgroup.type").exists():
            return
        controllers = (root / "cgroup.controllers").read_text().split()
        if set(controllers) == set((root / "cgroup.subtree_control").read_text().split()):
            return
        (root / "init").mkdir(exist_ok=True)
        for pid in (root / "cgroup.procs").read_text().split():
            with suppress(OSError):  # it has ended
                (root / "init/cgroup.procs").write_text(pid)
        wanted = " ".join(f"+{name}" for name in controllers)
        with suppress(OSError):  # a container without the right to: its first container says so
            (root / "cgroup.subtree_control").write_text(wanted)

    def hold(self, path: str) -> None:
        """Make a group that stays: the one above it is shared, and removed by who finds it empty.
        Where that happens while runc makes a container, runc goes on without this hierarchy."""
        for root in self.roots:
            for _ in range(_HOLD_TRIES_MAX):
                with suppress(OSError):  # removed meanwhile, or not ours to write
                    (root / path.lstrip("/")).mkdir(parents=True, exist_ok=True)
                    break

    def pids(self, path: str) -> list[int]:
        """Every process in the group and the groups below it."""
        found: dict[int, None] = {}
        for group in self._groups(path):
            with suppress(OSError):  # the group was removed meanwhile: nobody is in it
                found.update((int(pid), None) for pid in (group / "cgroup.procs").open())
        return list(found)

    def kill(self, path: str) -> list[int]:
        """Kill every process in the group; returns whom."""
        for group in self._groups(path):
            with suppress(OSError):  # kernels before 5.14, and version 1, have no such file
                (group / "cgroup.kill").write_text("1")
        pids = self.pids(path)
        for pid in pids:
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        return pids

    def limit_processes(self, path: str, max_pids: int) -> None:
        """Of a group that runc has made."""
        for root in self.roots:
            if self.version == 2 or "pids" in root.name.split(","):
                with suppress(FileNotFoundError):  # a kernel without this controller
                    tell_kernel(f"{root}/{path}/pids.max", max_pids)

    def make_below(self, path: str, name: str) -> None:
        """A group for some of the processes of a container, which share its limits."""
        for root in self.roots:
            above = root / path.lstrip("/")
            if not above.is_dir():  # a hierarchy that runc leaves alone
                continue
            below = above / name
            below.mkdir(exist_ok=True)
            for file in ("cpuset.cpus", "cpuset.mems"):  # version 1: without them it takes nobody
                if self.version == 1 and (below / file).exists():
                    (below / file).write_text((above / file).read_text())

    def take_in(self, path: str, pid: int) -> None:
        """Move a process into a group of the hierarchy by which systemd knows its units."""
        for root in self.roots:
            if self.version == 2 or root.name == "systemd":
                group = f"{root}/{path}"
                with suppress(OSError):  # it has ended, or this hierarchy is not ours to write
                    if not os.access(group, os.F_OK):
                        os.makedirs(group, exist_ok=True)
                    tell_kernel(f"{group}/cgroup.procs", pid)

    async def remove(self, path: str) -> None:
        """Remove the group and the groups below it, which must be empty of processes."""
        for group in reversed(self._groups(path)):
            await _remove(group)

    def remove_if_empty(self, path: str) -> None:
        """Remove a group that others may use, if nobody does."""
        for root in self.roots:
            with suppress(OSError):
                (root / path.lstrip("/")).rmdir()

    def children(self, path: str) -> list[str]:
        """Names of the groups directly below a path."""
        folders = (_folders(root / path.lstrip("/")) for root in self.roots)
        return sorted({one.name for group in folders for one in group})

    def oom_kills(self, path: str) -> int:
        """How many processes of the group the kernel has killed for want of memory."""
        file = "memory.events" if self.version == 2 else "memory.oom_control"
        kills = 0
        for root in self.roots:
            with suppress(FileNotFoundError):  # version 1: only the memory controller has it
                lines = read_file(root / path.lstrip("/") / file).splitlines()
                kills += int(dict(line.split() for line in lines).get("oom_kill", 0))
        return kills

    def is_frozen(self, path: str) -> bool:
        file, thawed = ("cgroup.freeze", "0") if self.version == 2 else ("freezer.state", "THAWED")
        for root in self.roots:
            if self.version == 2 or "freezer" in root.name.split(","):
                with suppress(OSError):  # the cgroup was removed
                    return (root / path.lstrip("/") / file).read_text().strip() != thawed
        return False

    def writable(self) -> bool:
        return bool(self.roots) and all(os.access(root, os.W_OK) for root in self.roots)

    def _groups(self, path: str) -> list[Path]:
        """The group in every hierarchy, and those below; parents first."""
        tops = [root / path.lstrip("/") for root in self.roots]
        return [Path(folder) for top in tops for folder, _, _ in os.walk(top)]


def read_file(file: Path) -> str:
    """Raises FileNotFoundError also if the cgroup is removed during the read (ENODEV)."""
    try:
        return file.read_text()
    except OSError as error:
        if error.errno == errno.ENODEV:
            raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT), str(file)) from None
        raise


def _folders(path: Path) -> list[Path]:
    try:
        return [
            Path(entry.path) for entry in os.scandir(path) if entry.is_dir(follow_symlinks=False)
        ]
    except FileNotFoundError:
        return []


async def _remove(group: Path) -> None:
    """The kernel says EBUSY for some milliseconds after the last process has gone."""
    for _ in range(_REMOVE_TRIES_MAX):
        if _removed(group):
            return
        await asyncio.sleep(_REMOVE_PAUSE_S)
    raise BackendError(f"cannot remove cgroup {group}: it is still in use")


def _removed(group: Path) -> bool:
    try:
        group.rmdir()
    except FileNotFoundError:
        return True
    except OSError as error:
        if error.errno == errno.EBUSY:
            return False
        raise BackendError(f"cannot remove cgroup {group}: {error.strerror}") from None
    return True
