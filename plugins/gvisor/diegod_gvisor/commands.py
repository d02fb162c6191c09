"""Runs a further command in a container, and finds its descendants again.

A process under gVisor has neither a PID nor a cgroup on the host. So a subreaper in the container
adopts the command's orphans, and `exec.sh` kills them. The process tree of a command is:

    tini (the subreaper) -> exec.sh -> tini -> the command

Each tini forwards signals to its child's process group. The second one gives the command its own
group, and finds it in PATH without the shell's built-in programs.
"""

import asyncio
import json
import os
import shutil
import signal as signals
import subprocess
import tempfile
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from diegod.backends.oci import RunningContainer, last_error, signal_number, spawn, wait_for_exit
from diegod.contracts.backend import BackendError, ContainerState, ContainerStatus
from diegod.contracts.exec import StandardStreams

from diegod_gvisor.mounts import BUSYBOX, SCRIPT, TINI
from diegod_gvisor.runsc import Runsc

_PREFIX = "exec-"
_START_TIMEOUT_S, _KILL_TIMEOUT_S, _PAUSE_S = 60.0, 10.0, 0.005

_RUNSC_FAILED, _KILLED = 128, 128 + signals.SIGKILL
#: A container's kernel closes its sockets shortly before it exits.
_EXIT_POLLS = 100
#: Opening a terminal makes it the controlling one. runsc forwards its signals into the container.
_WITH_TERMINAL = ': <>/proc/self/fd/0; exec "$@"'

Inspect = Callable[[str], Awaitable[ContainerStatus | None]]


class Command:
    """Implements `diegod.contracts.exec.ExecProcess`. `start` creates it."""

    def __init__(
        self,
        runsc: Runsc,
        container: RunningContainer,
        directory: Path,
        child: "subprocess.Popen[bytes]",
        inspect: Inspect,
    ) -> None:
        self._runsc, self._container, self._directory = runsc, container, directory
        self._child = child
        self._exit = asyncio.create_task(self._status(inspect))

    async def _status(self, inspect: Inspect) -> int:
        status = await wait_for_exit(self._child)
        if status == _RUNSC_FAILED:  # it has lost the container, or that is the command's status
            for _ in range(_EXIT_POLLS):
                found = await inspect(self._container.handle)
                if found is None or found.state is not ContainerState.RUNNING:
                    # The attribute is optional. Otherwise it would promise that a container
                    # survives a command that exceeds its memory limit.
                    self.oom_killed = bool(found and found.exit and found.exit.oom_killed)
                    return _KILLED
                await asyncio.sleep(_PAUSE_S)
        return status if status >= 0 else _KILLED

    async def wait_until_started(self) -> None:
        """Raise BackendError if the command does not start."""
        await self._wait_for_pid(_START_TIMEOUT_S)
        if not _pid(self._directory):
            why = last_error(self._directory / "log") or "the command did not start"
            raise self._runsc.error(why)
        (self._directory / "process.json").unlink(missing_ok=True)
        self._exit.add_done_callback(lambda _: shutil.rmtree(self._directory, ignore_errors=True))

    async def _wait_for_pid(self, timeout_s: float) -> None:
        for _ in range(round(timeout_s / _PAUSE_S)):
            if self._exit.done() or _pid(self._directory):
                return
            await asyncio.sleep(_PAUSE_S)

    async def wait(self) -> int:
        return await asyncio.shield(self._exit)

    async def signal(self, signal: str) -> None:
        number = signal_number(signal)
        if number == signals.SIGKILL:  # tini cannot forward it
            await self.kill()
        elif not self._exit.done() and (pid := _pid(self._directory)):
            await self._runsc.signal(self._container.handle, number, pid)

    async def resized(self) -> None:
        await self.signal("WINCH")

    async def kill(self) -> None:
        await self._wait_for_pid(_KILL_TIMEOUT_S)
        if not self._exit.done():
            await _kill(self._runsc, self._container, self._directory)
            await asyncio.wait([self._exit], timeout=_KILL_TIMEOUT_S)
            self._child.kill()
        await self.wait()
        shutil.rmtree(self._directory, ignore_errors=True)


async def start(
    runsc: Runsc,
    container: RunningContainer,
    process: dict[str, Any],
    streams: StandardStreams,
    inspect: Inspect,
    relay: Sequence[str] | None,
) -> Command:
    """Start the OCI `process`, and return once it runs.

    With `relay`, which is `OciBackend.output_relay`, its background processes outlive it.
    """
    directory = Path(tempfile.mkdtemp(prefix=_PREFIX, dir=container.private_directory))
    shell = [BUSYBOX, "sh", SCRIPT, "keep" if relay else "run", directory.name]
    arguments = [TINI, "-s", "-g", "--", *shell, *process["args"]]
    described = {**process, "args": arguments, "terminal": streams.is_terminal}
    (directory / "process.json").write_text(json.dumps(described))
    parent = [runsc.busybox, "sh", "-c", _WITH_TERMINAL, "sh"] if streams.is_terminal else relay
    argv = [
        *(parent or ()),
        *(runsc.path, *runsc.options(directory / "log"), "exec"),
        *(f"--process={directory}/process.json", f"--internal-pid-file={directory}/pid"),
        container.handle,
    ]
    child = spawn(argv, stdin=streams.stdin, output=streams.stdout, errors=streams.stderr)
    command = Command(runsc, container, directory, child, inspect)
    try:
        await command.wait_until_started()
    except BaseException:
        await asyncio.shield(command.kill())
        raise
    return command


async def kill_orphans(runsc: Runsc, container: RunningContainer) -> None:
    """Kill the commands that a previous agent left running."""
    for directory in container.private_directory.glob(f"{_PREFIX}*"):
        await _kill(runsc, container, directory)
        shutil.rmtree(directory, ignore_errors=True)


async def _kill(runsc: Runsc, container: RunningContainer, directory: Path) -> None:
    """Kill a command and its descendants, from a shell with the privileges to do so."""
    if pid := _pid(directory):
        # The process limit does not apply with SYS_RESOURCE.
        root = ["--user=0:0", "--cap=CAP_KILL", "--cap=CAP_SYS_RESOURCE", "--cwd=/"]
        script = [BUSYBOX, "sh", SCRIPT, "kill", directory.name, str(pid)]
        with suppress(BackendError):  # the container has exited
            await runsc.run("exec", [*root, container.handle, *script], Path(os.devnull))


def _pid(directory: Path) -> int:
    """Return the subreaper's PID in the container, or 0 before it runs."""
    try:
        return int((directory / "pid").read_text())
    except (FileNotFoundError, ValueError):
        return 0
