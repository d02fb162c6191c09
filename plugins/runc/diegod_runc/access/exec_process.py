"""Runs an interactive process in a running container, with `runc exec` as its parent.

The process gets its own cgroup below the container's. This lets the current or the next agent find
and kill all of its descendants.
"""

import asyncio
import json
import os
import shutil
import signal as signals
import subprocess
import tempfile
import tty
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from diegod.contracts.backend import BackendError
from diegod.contracts.exec import ExecOverrides, StandardStreams
from diegod.oci import processes, procfs
from diegod.oci.cgroups import Cgroups
from diegod.oci.running import RunningContainer, parent_command
from diegod.oci.runtime import last_error
from diegod.oci.signalling import signal_number
from diegod.oci.termination import destroy_cgroup

from diegod_runc.access.execution import kill_exec
from diegod_runc.access.terminal_relay import TerminalRelay
from diegod_runc.runc import Runc

#: The name prefix of an exec's cgroup, and of its directory in the bundle.
_PREFIX = "beside-"
#: The cgroup of the processes that have outlived their exec.
_BACKGROUND = "background"
_START_TIMEOUT_S = 60.0
_PAUSE_S = 0.005
_FINAL_OUTPUT_S = 2.0


@dataclass(frozen=True)
class ExecTarget:
    """The container in which an exec runs, and its runtime."""

    runc: Runc
    cgroups: Cgroups
    handle: str
    bundle_dir: Path  # the container's bundle
    cgroup: str  # the container's cgroup


class RuncExecProcess:
    """Implements `diegod.contracts.exec.ExecProcess`. `start_process` creates it."""

    def __init__(
        self,
        target: ExecTarget,
        exec_dir: Path,
        child: "subprocess.Popen[bytes]",
        relay: TerminalRelay | None,
        *,
        keep_background: bool = False,
    ) -> None:
        self.oom_killed = False
        self._keep_background = keep_background
        self._relay = relay
        self._target = target
        self._exec_dir = exec_dir
        self._child = child
        self._runc_exit = asyncio.create_task(processes.wait_for_exit(child))
        self._program: procfs.Process | None = None
        self._exit_task: asyncio.Task[int] | None = None
        self._oom_kills_before = self._oom_kills()

    async def wait(self) -> int:
        assert self._exit_task is not None
        return await asyncio.shield(self._exit_task)

    async def signal(self, signal: str) -> None:
        number = signal_number(signal)
        if self._program is not None and self._program.alive():
            with suppress(ProcessLookupError):
                self._signal_group(os.getpgid(self._program.pid), number)

    def _signal_group(self, group: int, number: int) -> None:
        """Signal a process group, but not crun, which in 1.8 is in the command's group."""
        if group != self._child.pid:
            os.killpg(group, number)
            return
        for pid in self._target.cgroups.pids(self._cgroup):
            with suppress(ProcessLookupError):
                if os.getpgid(pid) == group:
                    os.kill(pid, number)

    async def resized(self) -> None:
        """Copy the size of the caller's terminal to the container's terminal.

        Without a terminal relay, send SIGWINCH to runc, which then copies the size.
        """
        if self._relay is not None:
            self._relay.resize()
        elif not self._runc_exit.done():
            self._child.send_signal(signals.SIGWINCH)

    async def kill(self) -> None:
        self._keep_background = False
        self._target.cgroups.kill(self._cgroup)
        if self._exit_task is None:  # the command has not started
            await kill_exec(self._child)
            self._exit_task = asyncio.create_task(self._wait_and_clean_up())
        _, pending = await asyncio.wait([self._exit_task], timeout=_FINAL_OUTPUT_S)
        if pending:  # runc is blocked on output that the caller does not read
            self._child.kill()
            if self._relay is not None:
                self._relay.cancel()
            await asyncio.wait([self._exit_task])

    @property
    def _cgroup(self) -> str:
        return f"{self._target.cgroup}/{self._exec_dir.name}"

    def _oom_kills(self) -> int:
        """Version 1 counts a kill only in the process's cgroup, and 2 only in the container's."""
        cgroups = self._target.cgroups
        return cgroups.oom_kills(self._cgroup if cgroups.version == 1 else self._target.cgroup)

    def _release_background(self) -> None:
        cgroups, container = self._target.cgroups, self._target.cgroup
        if self._keep_background and cgroups.pids(self._cgroup):
            with suppress(OSError):  # the container has just been removed
                cgroups.create_child(container, _BACKGROUND)
            cgroups.move_all(self._cgroup, f"{container}/{_BACKGROUND}")

    async def wait_until_started(self, program: str) -> None:
        """Wait until the command runs. Raise the runtime's error if it cannot start."""
        runtime = self._target.runc
        try:
            async with asyncio.timeout(_START_TIMEOUT_S):
                while not (pid := _pid(self._exec_dir)):
                    if self._runc_exit.done():
                        why = last_error(self._exec_dir / "runc.log")
                        raise runtime.error(
                            why or f"{runtime.name} exec exited without a message", program
                        )
                    await asyncio.sleep(_PAUSE_S)
        except TimeoutError:
            raise BackendError(
                f"{runtime.name} exec timed out after {_START_TIMEOUT_S:g} s"
            ) from None
        if self._relay is not None:
            self._relay.start()
        self._program = procfs.find(pid)
        self._exit_task = asyncio.create_task(self._wait_and_clean_up())

    async def _wait_and_clean_up(self) -> int:
        """Wait for the command to exit, kill its descendants, and return its exit status.

        Descendants would hold its output open, and runc would wait for them.
        """
        if self._program is not None:
            await self._program.wait_for_exit()
        self.oom_killed = self._oom_kills() > self._oom_kills_before
        if self._keep_background:
            await self._runc_exit
            await asyncio.to_thread(self._release_background)
        await destroy_cgroup(self._target.cgroups, self._cgroup)
        status = await self._runc_exit
        if self._relay is not None:
            await self._relay.close()
        shutil.rmtree(self._exec_dir, ignore_errors=True)  # `destroy` may already have removed it
        return status


async def start_process(
    target: ExecTarget,
    argv: Sequence[str],
    env: Mapping[str, str],
    streams: StandardStreams,
    overrides: ExecOverrides,
) -> RuncExecProcess:
    """Start an exec process with the main process's settings, except for `overrides`."""
    container = RunningContainer(target.handle, target.bundle_dir)
    process_spec = await asyncio.to_thread(container.exec_process, argv, env, overrides)
    exec_dir = Path(tempfile.mkdtemp(prefix=_PREFIX, dir=target.bundle_dir))
    relay = None
    try:
        process_spec["terminal"] = streams.is_terminal
        if streams.is_terminal and not target.runc.relays_terminal:
            relay = TerminalRelay(exec_dir, streams.stdin)
            size = os.get_terminal_size(streams.stdin)
            process_spec["consoleSize"] = {"height": size.lines, "width": size.columns}
        (exec_dir / "process.json").write_text(json.dumps(process_spec))
        target.cgroups.create_child(target.cgroup, exec_dir.name)
        if streams.is_terminal:  # runc relays to a terminal in the container
            tty.setraw(streams.stdin)
        parent: Sequence[str] = ()
        if overrides.keep_background:
            cgroup = f"{target.cgroup}/{exec_dir.name}"
            parent = parent_command(target.cgroups, cgroup, str(exec_dir / "pid"))
        child = target.runc.spawn_interactive(target.handle, exec_dir, streams, parent)
    except BaseException:
        if relay is not None:
            await relay.close()
        shutil.rmtree(exec_dir, ignore_errors=True)
        await target.cgroups.remove(f"{target.cgroup}/{exec_dir.name}")
        raise
    program = RuncExecProcess(
        target, exec_dir, child, relay, keep_background=overrides.keep_background
    )
    try:
        await program.wait_until_started(argv[0])
    except BaseException:
        await asyncio.shield(program.kill())
        raise
    return program


async def kill_orphans(cgroups: Cgroups, owner: str) -> None:
    """Kill the exec processes that a previous agent left running.

    `owner` is the parent of the containers' cgroups.
    """
    for handle in cgroups.children(owner):
        for name in cgroups.children(f"{owner}/{handle}"):
            if name.startswith(_PREFIX):
                await destroy_cgroup(cgroups, f"{owner}/{handle}/{name}")


def _pid(exec_dir: Path) -> int:
    """Return the PID that runc writes once the command runs, or 0 before that."""
    try:
        return int((exec_dir / "pid").read_text())
    except (FileNotFoundError, ValueError):
        return 0
