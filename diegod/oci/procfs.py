"""Reads process information from /proc. A PID alone is never trusted, because PIDs are reused."""

import asyncio
import os
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from diegod.oci import small_files
from diegod.world import linux

_PROC = Path("/proc")
_PF_FORKNOEXEC = 0x40


def boot_id() -> str:
    """Return the kernel's boot ID, which changes at every boot."""
    return (_PROC / "sys/kernel/random/boot_id").read_text().strip()


@dataclass(frozen=True)
class Process:
    """A process of the current boot: its PID, and its start time in clock ticks after boot."""

    pid: int
    started: int

    def alive(self) -> bool:
        return start_time(self.pid) == self.started

    def name(self) -> str:
        stat = _stat(self.pid)
        return stat[0] if stat else ""

    def has_called_exec(self) -> bool:
        stat = _stat(self.pid)
        return stat is not None and not int(stat[1][6]) & _PF_FORKNOEXEC

    def has_children(self) -> bool:
        """Return whether the process has children, or True if the kernel cannot list them.

        The list requires CONFIG_PROC_CHILDREN.
        """
        try:
            return bool((_PROC / f"{self.pid}/task/{self.pid}/children").read_text())
        except OSError:
            return True

    def signal(self, number: int) -> None:
        """Send a signal. Do nothing if the process has exited."""
        with suppress(ProcessLookupError):
            descriptor = linux.pidfd_open(self.pid)
            try:
                if self.alive():  # checked after the open, in case the PID was reused
                    linux.pidfd_send_signal(descriptor, number)
            finally:
                os.close(descriptor)

    async def wait_for_exit(self, *or_readable: int) -> None:
        """Wait until the process exits, or one of the descriptors is readable."""
        try:
            descriptor = linux.pidfd_open(self.pid)
        except ProcessLookupError:
            return
        try:
            if self.alive():
                await readable(descriptor, *or_readable)
        finally:
            os.close(descriptor)


def find(pid: int) -> Process | None:
    started = start_time(pid)
    return None if started is None else Process(pid, started)


def start_time(pid: int) -> int | None:
    """Return the start time of a process, or None if it does not exist or is a zombie."""
    stat = _stat(pid)
    if stat is None or stat[1][0] in ("Z", "X"):
        return None
    return int(stat[1][19])


def _stat(pid: int) -> tuple[str, list[str]] | None:
    """Return the process's name and the fields after it in /proc/PID/stat.

    The name may contain any character, so the split is at the last parenthesis.
    """
    try:
        # A process can set its name to any bytes.
        text = small_files.read(f"{_PROC}/{pid}/stat").decode(errors="replace")
    except (FileNotFoundError, ProcessLookupError):
        return None
    name, _, rest = text.rpartition(")")
    return name.partition("(")[2], rest.split()


def using_directory(directory: Path) -> list[Process]:
    """Return the processes that have `directory` as their working directory or as an argument.

    Just after exec, a process may show no arguments yet, but it has its working directory.
    """
    found = []
    for pid in _pids():
        process = find(pid)
        if process is not None and _uses_directory(directory, pid):
            found.append(process)
    return found


def _uses_directory(directory: Path, pid: int) -> bool:
    with suppress(FileNotFoundError, ProcessLookupError):  # the process has just exited
        if _working_directory(pid) == str(directory):
            return True
        arguments = (_PROC / str(pid) / "cmdline").read_bytes().split(b"\0")
        return os.fsencode(directory) in arguments
    return False


def _working_directory(pid: int) -> str:
    """Return a process's working directory, or "" if access is denied.

    Access is never denied for the processes that this backend starts.
    """
    try:
        return os.readlink(_PROC / str(pid) / "cwd")
    except PermissionError:
        return ""


def descendants(root: int) -> list[Process]:
    """Return all descendants of the process `root`, children before grandchildren."""
    children: dict[int, list[int]] = {}
    for pid in _pids():
        stat = _stat(pid)
        if stat is not None:
            children.setdefault(int(stat[1][1]), []).append(pid)
    found, queue = [], list(children.get(root, ()))
    while queue:
        pid = queue.pop(0)
        found.append(pid)
        queue += children.get(pid, ())
    return [process for pid in found if (process := find(pid)) is not None]


def _pids() -> Iterator[int]:
    return (int(entry) for entry in os.listdir(_PROC) if entry.isdigit())


async def readable(*descriptors: int) -> None:
    """Wait until any descriptor is readable. A pidfd is readable once its process exits."""
    loop = asyncio.get_running_loop()
    ready = asyncio.Event()
    try:
        for descriptor in descriptors:
            loop.add_reader(descriptor, ready.set)
        await ready.wait()
    finally:
        for descriptor in descriptors:
            loop.remove_reader(descriptor)


def is_oom_protected() -> bool:
    """Return whether the OOM killer prefers other processes to this one."""
    return int(Path("/proc/self/oom_score_adj").read_text()) < 0
