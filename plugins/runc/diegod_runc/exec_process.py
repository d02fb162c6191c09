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

from diegod_runc import bundle, processes, procfs
from diegod_runc.cgroups import Cgroups
from diegod_runc.ending import end_cgroup
from diegod_runc.exec_overrides import overridden
from diegod_runc.execution import end_child
from diegod_runc.runc import Runc, last_error
from diegod_runc.signalling import signal_number
from diegod_runc.terminal_relay import TerminalRelay

#: Of its folder in the bundle, and of its control group.
_PREFIX = "beside-"
_BEGINS_S = 60.0
_PAUSE_S = 0.005
_LAST_WORDS_S = 2.0


@dataclass(frozen=True)
class Surroundings:
    """Who runs it, and where."""

    runc: Runc
    cgroups: Cgroups
    handle: str
    folder: Path  # the container's bundle
    cgroup: str  # the container's


class RuncExecProcess:
    """Implements `diegod.contracts.exec.ExecProcess`. Made by `begin`."""

    def __init__(
        self,
        host: Surroundings,
        own: Path,
        child: "subprocess.Popen[bytes]",
        relay: TerminalRelay | None,
    ) -> None:
        self._relay = relay
        self._host = host
        self._own = own
        self._child = child
        self._runc_ended = asyncio.create_task(processes.ended(child))
        self._program: procfs.Process | None = None
        self._over: asyncio.Task[int] | None = None

    async def wait(self) -> int:
        assert self._over is not None
        return await asyncio.shield(self._over)

    async def signal(self, signal: str) -> None:
        number = signal_number(signal)
        if self._program is not None and self._program.alive():
            with suppress(ProcessLookupError):
                self._signal_group(os.getpgid(self._program.pid), number)

    def _signal_group(self, group: int, number: int) -> None:
        """crun 1.8 leaves the command in crun's own process group, and must not get the signal."""
        if group != self._child.pid:
            os.killpg(group, number)
            return
        for pid in self._host.cgroups.pids(self._cgroup):
            with suppress(ProcessLookupError):
                if os.getpgid(pid) == group:
                    os.kill(pid, number)

    async def resized(self) -> None:
        """runc looks at the size of our terminal, and gives it to the container's."""
        if self._relay is not None:
            self._relay.resize()
        elif not self._runc_ended.done():
            self._child.send_signal(signals.SIGWINCH)

    async def kill(self) -> None:
        self._host.cgroups.kill(self._cgroup)
        if self._over is None:  # it has not come to run
            await end_child(self._child)
            self._over = asyncio.create_task(self._until_over())
        _, going_on = await asyncio.wait([self._over], timeout=_LAST_WORDS_S)
        if going_on:  # runc still has output that nobody reads
            self._child.kill()
            if self._relay is not None:
                self._relay.cancel()
            await asyncio.wait([self._over])

    @property
    def _cgroup(self) -> str:
        return f"{self._host.cgroup}/{self._own.name}"

    async def begun(self, program: str) -> None:
        """Raises what runc has to say when it does not run."""
        runtime = self._host.runc
        try:
            async with asyncio.timeout(_BEGINS_S):
                while not (pid := _pid(self._own)):
                    if self._runc_ended.done():
                        why = last_error(self._own / "runc.log")
                        raise runtime.error(
                            why or f"{runtime.name} exec exited without a message", program
                        )
                    await asyncio.sleep(_PAUSE_S)
        except TimeoutError:
            raise BackendError(f"{runtime.name} exec timed out after {_BEGINS_S:g} s") from None
        if self._relay is not None:
            self._relay.start()
        self._program = procfs.find(pid)
        self._over = asyncio.create_task(self._until_over())

    async def _until_over(self) -> int:
        """What it has left running holds its output open, and runc would wait for that."""
        if self._program is not None:
            await self._program.gone()
        await end_cgroup(self._host.cgroups, self._cgroup)
        status = await self._runc_ended
        if self._relay is not None:
            await self._relay.close()
        shutil.rmtree(self._own, ignore_errors=True)  # destroy may have been faster
        return status


async def begin(
    host: Surroundings,
    argv: Sequence[str],
    env: Mapping[str, str],
    streams: StandardStreams,
    overrides: ExecOverrides,
) -> RuncExecProcess:
    """Start a process like the container's main process, except for `overrides`."""
    main = await asyncio.to_thread(overridden, host.folder, overrides)
    own = Path(tempfile.mkdtemp(prefix=_PREFIX, dir=host.folder))
    relay = None
    try:
        described = bundle.exec_process(main, argv, env) | {"terminal": streams.is_terminal}
        if streams.is_terminal and not host.runc.relays_terminal:
            relay = TerminalRelay(own, streams.stdin)
            size = os.get_terminal_size(streams.stdin)
            described["consoleSize"] = {"height": size.lines, "width": size.columns}
        (own / "process.json").write_text(json.dumps(described))
        host.cgroups.make_below(host.cgroup, own.name)
        if streams.is_terminal:  # the program gets one of the container; runc stands in between
            tty.setraw(streams.stdin)
        child = host.runc.spawn_beside(host.handle, own, streams)
    except BaseException:
        if relay is not None:
            await relay.close()
        shutil.rmtree(own, ignore_errors=True)
        await host.cgroups.remove(f"{host.cgroup}/{own.name}")
        raise
    program = RuncExecProcess(host, own, child, relay)
    try:
        await program.begun(argv[0])
    except BaseException:
        await asyncio.shield(program.kill())
        raise
    return program


async def end_strays(cgroups: Cgroups, owner: str) -> None:
    """Of an agent that has died: end what it was running beside its containers' programs.

    `owner`: the control group above those of the containers.
    """
    for handle in cgroups.children(owner):
        for name in cgroups.children(f"{owner}/{handle}"):
            if name.startswith(_PREFIX):
                await end_cgroup(cgroups, f"{owner}/{handle}/{name}")


def _pid(own: Path) -> int:
    """runc writes it once the program runs; 0: not yet."""
    try:
        return int((own / "pid").read_text())
    except (FileNotFoundError, ValueError):
        return 0
