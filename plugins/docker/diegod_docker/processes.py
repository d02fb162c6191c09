"""Finds container processes on the host. A PID alone is never trusted, because PIDs are reused."""

import asyncio
import os
import signal
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from diegod.contracts.backend import BackendError
from diegod.world import linux

_PROC = Path("/proc")
_OOM_FILES = {"": "memory.events", "memory": "memory.oom_control"}  # in cgroup v2 and v1
_PAUSE_S = 0.01
_SESSION, _STARTED = 3, 19  # indexes in /proc/PID/stat, counted after the name


@dataclass(frozen=True)
class ProcessInContainer:
    pid: int
    started: int  # clock ticks after boot

    def signal(self, number: int) -> None:
        """Send a signal. Do nothing if the process has exited."""
        with suppress(ProcessLookupError):
            descriptor = linux.pidfd_open(self.pid)
            try:
                # the pid may have been reused before the pidfd was opened
                if find(self.pid) == self:
                    linux.pidfd_send_signal(descriptor, number)
            finally:
                os.close(descriptor)

    async def wait_exited(self) -> None:
        """Wait until the process has exited."""
        with suppress(ProcessLookupError):
            descriptor = linux.pidfd_open(self.pid)
            try:
                if find(self.pid) == self:
                    await readable(descriptor)
            finally:
                os.close(descriptor)


def find(pid: int) -> ProcessInContainer | None:
    """Return the process with this pid, or None if it does not exist or is a zombie."""
    fields = _stat(pid)
    return ProcessInContainer(pid, int(fields[_STARTED])) if fields else None


async def kill_session(leader: int) -> None:
    """Kill every process in a session. Processes that have left the session are not found."""
    while members := [*_members(leader)]:
        for member in members:
            member.signal(signal.SIGKILL)
        await asyncio.sleep(_PAUSE_S)


def _members(leader: int) -> Iterator[ProcessInContainer]:
    for entry in os.listdir(_PROC):
        fields = _stat(int(entry)) if entry.isdigit() else None
        if fields and int(fields[_SESSION]) == leader:
            yield ProcessInContainer(int(entry), int(fields[_STARTED]))


def _stat(pid: int) -> list[str] | None:
    """Return the fields of /proc/PID/stat after the process name, or None if it has exited.

    The name may itself contain parentheses.
    """
    try:
        text = (_PROC / str(pid) / "stat").read_text(errors="replace")
    except (FileNotFoundError, ProcessLookupError):
        return None
    fields = text.rpartition(")")[2].split()
    return None if fields[0] in ("Z", "X") else fields


def watch_oom_kills(pid: int) -> Callable[[], bool]:
    """Return a function that reports whether the process's cgroup has had an OOM kill since now."""
    files = []
    with suppress(OSError):  # the process has exited
        for line in (_PROC / f"{pid}/cgroup").read_text().splitlines():
            _, controllers, path = line.split(":", 2)
            if name := _OOM_FILES.get(controllers):
                files.append(Path(f"/sys/fs/cgroup/{controllers}/{path}/{name}"))

    def count() -> int:
        for file in files:
            with suppress(OSError, KeyError):
                return int(dict(map(str.split, file.read_text().splitlines()))["oom_kill"])
        return 0

    before = count()
    return lambda: count() > before


def signal_number(name: str) -> signal.Signals:
    """Return the signal for a name such as TERM or SIGTERM. Raise BackendError if it is unknown."""
    number = getattr(signal, f"SIG{name.removeprefix('SIG')}", None)
    if not isinstance(number, signal.Signals):
        raise BackendError(f"unknown signal {name!r}")
    return number


async def readable(descriptor: int) -> None:
    """Wait until a descriptor is readable. For a pidfd, that means that its process has exited."""
    loop = asyncio.get_running_loop()
    ready = asyncio.Event()
    loop.add_reader(descriptor, ready.set)
    try:
        await ready.wait()
    finally:
        loop.remove_reader(descriptor)


async def writable(descriptor: int) -> None:
    loop = asyncio.get_running_loop()
    ready = asyncio.Event()
    loop.add_writer(descriptor, ready.set)
    try:
        await ready.wait()
    finally:
        loop.remove_writer(descriptor)
