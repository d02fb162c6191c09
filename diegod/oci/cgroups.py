"""Lists, kills and removes cgroups (v1 and v2) through their files, and detects OOM kills.

runc creates the cgroups and writes their limits. Only the final process limit is written here,
because a low value would stop runc from starting its own threads. Paths have the form of runc's
`cgroupsPath`, `/diegod/SHORT_ID/HANDLE`, under the v2 root or under each v1 controller.
"""

import asyncio
import errno
import os
import signal
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from diegod.contracts.backend import BackendError
from diegod.oci.small_files import write_kernel_file

_ROOT = Path("/sys/fs/cgroup")
_HOLD_TRIES_MAX = 5
_MOVE_ROUNDS_MAX = 100
_REMOVE_TRIES_MAX = 500
_REMOVE_PAUSE_S = 0.01


@dataclass(frozen=True)
class Cgroups:
    version: int
    roots: tuple[Path, ...]  # one in v2, one per controller in v1
    swap_limit: bool  # whether the kernel accounts for swap

    @classmethod
    def detect(cls, root: Path = _ROOT) -> "Cgroups":
        """Detect the host's cgroup layout. Like runc, treat the hybrid layout as v1."""
        if (root / "cgroup.controllers").exists():
            return cls(2, (root,), True)
        roots = tuple(
            sorted(one for one in _subdirectories(root) if (one / "cgroup.procs").exists())
        )
        return cls(1, roots, (root / "memory/memory.memsw.limit_in_bytes").exists())

    def missing_controllers(self) -> list[str]:
        """Return the missing controllers that runc needs to create and limit a container."""
        if self.version == 2:
            offered = (self.roots[0] / "cgroup.controllers").read_text().split()
        else:  # v1 has one directory per controller, but some share one: "cpu,cpuacct"
            offered = [name for root in self.roots for name in root.name.split(",")]
        return [name for name in ("cpu", "memory", "pids") if name not in offered]

    def delegate_controllers(self) -> None:
        """Enable the controllers for child cgroups if the cell runs in a container on cgroup v2.

        The kernel allows this only in a cgroup without processes, so move those in the container's
        root cgroup to `init` first. The host's real root, which has no `cgroup.type`, needs no
        change.
        """
        root = self.roots[0]
        if self.version == 1 or not (root / "cgroup.type").exists():
            return
        controllers = (root / "cgroup.controllers").read_text().split()
        if set(controllers) == set((root / "cgroup.subtree_control").read_text().split()):
            return
        (root / "init").mkdir(exist_ok=True)
        for pid in (root / "cgroup.procs").read_text().split():
            with suppress(OSError):  # the process has exited
                (root / "init/cgroup.procs").write_text(pid)
        wanted = " ".join(f"+{name}" for name in controllers)
        with suppress(OSError):  # if this is denied, creating the first container reports it
            (root / "cgroup.subtree_control").write_text(wanted)

    def hold(self, path: str) -> None:
        """Create this cell's cgroup, so that other cells do not remove the shared parent cgroup.

        Cells remove the parent when it is empty. If one did so while runc creates a container, runc
        would create the container without a cgroup in that hierarchy.
        """
        for root in self.roots:
            for _ in range(_HOLD_TRIES_MAX):
                with suppress(OSError):  # the parent was just removed, or is not writable
                    (root / path.lstrip("/")).mkdir(parents=True, exist_ok=True)
                    break

    def pids(self, path: str) -> list[int]:
        """Return the PIDs of all processes in the cgroup and its descendants."""
        found: dict[int, None] = {}
        for group in self._groups(path):
            with suppress(OSError):  # the cgroup was just removed, so it has no processes
                found.update((int(pid), None) for pid in (group / "cgroup.procs").open())
        return list(found)

    def kill(self, path: str) -> list[int]:
        """Kill every process in the cgroup, and return their PIDs."""
        for group in self._groups(path):
            with suppress(OSError):  # v1 and kernels before 5.14 do not have this file
                (group / "cgroup.kill").write_text("1")
        pids = self.pids(path)
        for pid in pids:
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        return pids

    def limit_processes(self, path: str, max_pids: int) -> None:
        """Set `pids.max` of a cgroup that runc has created."""
        for root in self.roots:
            if self.version == 2 or "pids" in root.name.split(","):
                with suppress(FileNotFoundError):  # a kernel without this controller
                    write_kernel_file(f"{root}/{path}/pids.max", max_pids)

    def set_cpu_weight(self, path: str, weight: int) -> None:
        """Set `cpu.weight` of cgroup v2, because runsc ignores that part of config.json."""
        for root in self.roots if self.version == 2 else ():
            with suppress(FileNotFoundError):  # a kernel without this controller
                write_kernel_file(f"{root}/{path}/cpu.weight", weight)

    def create_child(self, path: str, name: str) -> None:
        """Create a child of a container's cgroup. Its processes share the container's limits."""
        for root in self.roots:
            parent = root / path.lstrip("/")
            if not parent.is_dir():  # runc does not use this hierarchy
                continue
            child = parent / name
            child.mkdir(exist_ok=True)
            for file in ("cpuset.cpus", "cpuset.mems"):  # v1 rejects processes until these are set
                if self.version == 1 and (child / file).exists():
                    (child / file).write_text((parent / file).read_text())

    def move_process(self, path: str, pid: int) -> None:
        """Move a process to a cgroup in the hierarchy that systemd uses to track its units."""
        for root in self.roots:
            if self.version == 2 or root.name == "systemd":
                group = f"{root}/{path}"
                with suppress(OSError):  # the process has exited, or the hierarchy is not writable
                    if not os.access(group, os.F_OK):
                        os.makedirs(group, exist_ok=True)
                    write_kernel_file(f"{group}/cgroup.procs", pid)

    def move_all(self, path: str, target: str) -> None:
        """Move the processes of a cgroup to another one, and those that they start meanwhile."""
        for root in self.roots:
            with suppress(OSError):  # runc does not use this hierarchy, or the container is gone
                for _ in range(_MOVE_ROUNDS_MAX):
                    if not (pids := Path(f"{root}/{path}/cgroup.procs").read_text().split()):
                        break
                    for pid in pids:
                        with suppress(ProcessLookupError):
                            write_kernel_file(f"{root}/{target}/cgroup.procs", int(pid))

    async def remove(self, path: str) -> None:
        """Remove the cgroup and its descendants. They must not contain processes."""
        for group in reversed(self._groups(path)):
            await _remove(group)

    def remove_if_empty(self, path: str) -> None:
        """Remove a shared cgroup if it is no longer in use."""
        for root in self.roots:
            with suppress(OSError):
                (root / path.lstrip("/")).rmdir()

    def children(self, path: str) -> list[str]:
        """Return the names of the cgroup's direct children."""
        listings = (_subdirectories(root / path.lstrip("/")) for root in self.roots)
        return sorted({one.name for group in listings for one in group})

    def oom_kills(self, path: str) -> int:
        """Return the number of processes in the cgroup that the OOM killer has killed."""
        file = "memory.events" if self.version == 2 else "memory.oom_control"
        kills = 0
        for root in self.roots:
            with suppress(FileNotFoundError):  # in v1, only the memory controller has this file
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
        """Return the cgroup and its descendants in every hierarchy, parents first."""
        tops = [root / path.lstrip("/") for root in self.roots]
        return [Path(directory) for top in tops for directory, _, _ in os.walk(top)]


def read_file(file: Path) -> str:
    """Read a cgroup file. Raise FileNotFoundError also if it is removed mid-read (ENODEV)."""
    try:
        return file.read_text()
    except OSError as error:
        if error.errno == errno.ENODEV:
            raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT), str(file)) from None
        raise


def _subdirectories(path: Path) -> list[Path]:
    try:
        return [
            Path(entry.path) for entry in os.scandir(path) if entry.is_dir(follow_symlinks=False)
        ]
    except FileNotFoundError:
        return []


async def _remove(group: Path) -> None:
    """Remove a cgroup with retries: it stays busy for milliseconds after its last process exits."""
    for _ in range(_REMOVE_TRIES_MAX):
        if _try_remove(group):
            return
        await asyncio.sleep(_REMOVE_PAUSE_S)
    raise BackendError(f"cannot remove cgroup {group}: it is still in use")


def _try_remove(group: Path) -> bool:
    try:
        group.rmdir()
    except FileNotFoundError:
        return True
    except OSError as error:
        if error.errno == errno.EBUSY:
            return False
        raise BackendError(f"cannot remove cgroup {group}: {error.strerror}") from None
    return True
