"""Reliably kills every process of a container, even of one that was only partly created."""

import asyncio
import signal
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path

from diegod.contracts.backend import BackendError
from diegod.oci import procfs
from diegod.oci.cgroups import Cgroups
from diegod.oci.procfs import Process

_FINAL_OUTPUT_S = 2.0  # the time for conmon to write the remaining output and the exit status
_KILL_TRIES_MAX = 1000
_KILL_PAUSE_S = 0.01


async def kill_container(program: Process | None, conmon: Process | None) -> None:
    """Kill the process, let conmon record its exit status, and wait until both have exited."""
    if program is not None:
        program.signal(signal.SIGKILL)
        await program.wait_for_exit()
    if conmon is None:
        return
    with suppress(TimeoutError):
        async with asyncio.timeout(_FINAL_OUTPUT_S):
            await conmon.wait_for_exit()
    conmon.signal(signal.SIGKILL)
    await conmon.wait_for_exit()


async def kill_creating_processes(bundle: Path) -> None:
    """Kill the conmon and runc processes left by an agent that died while creating a container.

    Both have the bundle as their working directory and as an argument. A scan can miss a process
    that is forked meanwhile, so two scans must find nothing.
    """
    for _ in range(2):
        await _kill_until_none_left(
            lambda: _kill(procfs.using_directory(bundle)),
            f"the processes that are creating {bundle}",
        )
        await asyncio.sleep(_KILL_PAUSE_S)


async def destroy_cgroup(cgroups: Cgroups, path: str) -> None:
    """Kill every process in the cgroup, and remove the cgroup."""
    await _kill_until_none_left(lambda: cgroups.kill(path), f"the processes in cgroup {path}")
    await cgroups.remove(path)


def _kill(found: Sequence[Process]) -> Sequence[Process]:
    for process in found:
        process.signal(signal.SIGKILL)
    return found


async def _kill_until_none_left(kill: Callable[[], Sequence[object]], description: str) -> None:
    for _ in range(_KILL_TRIES_MAX):
        if not kill():
            return
        await asyncio.sleep(_KILL_PAUSE_S)
    raise BackendError(f"cannot kill {description}; they are still running")
