"""The gVisor backend: adds runsc to `OciBackend`."""

import asyncio
import os
import socket
import subprocess
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

from diegod.backends.oci import OciBackend, check_program, find_process, find_program, signal_number
from diegod.contracts.backend import (
    BackendError,
    Capabilities,
    ContainerSpec,
    ExecResult,
    NetworkMode,
    Owner,
)
from diegod.contracts.exec import ExecOverrides, FileAccess, StandardStreams

from diegod_gvisor import commands, mounts, sockets
from diegod_gvisor.prerequisites import runsc_problem
from diegod_gvisor.requirements import HOST_KERNEL_SETTINGS, REQUIRED
from diegod_gvisor.runsc import READ_ONLY_MARKER, Runsc

#: These options give access to the host's kernel, or gVisor's kernel does not implement them.
_UNSUPPORTED = {
    *("privileged", "devices", "sysctls", "user_namespace", "network_owner"),
    *("allow_new_privileges", "oom_score_adj", "deny_preallocation"),
}
#: An idle container uses about half of this, and each command needs more while it starts.
_MEMORY_OVERHEAD_MB = 32
_OUTPUT_MAX = 64 * 1024


class GvisorBackend(OciBackend):
    name = "gvisor"
    keeps_background = True

    _runsc: Runsc

    def __init__(self, owner: Owner, state_dir: Path, settings: Mapping[str, object]) -> None:
        if key := min(settings.keys() & HOST_KERNEL_SETTINGS, default=None):
            raise BackendError(f"gvisor: {key} does not apply to gVisor's kernel. Remove it")
        super().__init__(owner, state_dir, settings)

    @property
    def capabilities(self) -> Capabilities:
        base = super().capabilities
        return replace(
            base,
            isolation="a kernel and a network stack for each container (gVisor)",
            options=base.options - _UNSUPPORTED,
            network_modes=frozenset({NetworkMode.BRIDGE, NetworkMode.NONE}),
            memory_overhead_mb=_MEMORY_OVERHEAD_MB,
            shared_file_locks=False,
        )

    def required_programs(self) -> Mapping[str, str]:
        return REQUIRED

    def create_runtime(self, root: Path) -> Runsc:
        if found := runsc_problem():
            raise BackendError(f"{found.what}: {found.cure}")
        self._runsc = Runsc(str(find_program("runsc")), root, str(find_program("busybox")))
        return self._runsc

    async def open(self) -> None:
        await super().open()
        for handle in self._runsc.handles():
            with suppress(BackendError):  # it is not running
                await commands.kill_orphans(self._runsc, await self.running(handle))

    async def prepare(self, spec: ContainerSpec) -> None:
        await super().prepare(mounts.with_host_mounts(spec))

    def configure(self, spec: ContainerSpec, config: dict[str, Any]) -> None:
        programs = {
            mounts.BUSYBOX: self._runsc.busybox,
            mounts.TINI: str(find_program("tini-static")),
            mounts.SCRIPT: str(Path(__file__).with_name("exec.sh")),
        }
        config["mounts"] = mounts.mounts_of(config, programs)
        if config["root"].pop("readonly"):
            Path(config["root"]["path"]).with_name(READ_ONLY_MARKER).touch()
        config["process"].pop("apparmorProfile", None)  # a profile applies to the host's kernel
        if limit := spec.limits.max_pids:
            limit += spec.options.init
            rlimits = {each["type"]: each for each in config["process"]["rlimits"]}
            given = rlimits.get("RLIMIT_NPROC", {})
            lowest = {kind: min(given.get(kind, limit), limit) for kind in ("soft", "hard")}
            rlimits["RLIMIT_NPROC"] = {"type": "RLIMIT_NPROC", **lowest}
            config["process"]["rlimits"] = list(rlimits.values())

    def host_pids(self, max_pids: int) -> int:
        """Return a limit that gVisor does not reach, because it would crash.

        It enforces `max_pids` itself, and needs several of the host's threads for each process.
        """
        return 4 * max_pids + 256 + 4 * (os.cpu_count() or 1)

    async def signal(self, handle: str, signal: str) -> None:
        number = signal_number(signal)
        if signal.removeprefix("SIG") == "KILL":  # this works also if gVisor's kernel hangs
            await super().signal(handle, signal)
        elif self._runsc.knows(handle):
            await self._runsc.signal(handle, number)

    async def exec(
        self, handle: str, argv: Sequence[str], env: Mapping[str, str], timeout_s: float
    ) -> ExecResult:
        reading, writing = os.pipe2(os.O_CLOEXEC)
        os.set_blocking(reading, False)
        output, loop = bytearray(), asyncio.get_running_loop()

        def collect() -> None:
            with suppress(BlockingIOError):
                output.extend(os.read(reading, _OUTPUT_MAX)[: _OUTPUT_MAX - len(output)])

        loop.add_reader(reading, collect)
        try:
            streams = StandardStreams(subprocess.DEVNULL, writing, writing)
            command = await self.start_exec(handle, argv, env, streams)
            try:
                status = await asyncio.wait_for(command.wait(), timeout_s)
            finally:
                await asyncio.shield(command.kill())
            collect()
            return ExecResult(status, bytes(output))
        finally:
            loop.remove_reader(reading)
            os.close(reading)
            os.close(writing)

    async def start_exec(
        self, handle: str, argv: Sequence[str], env: Mapping[str, str], streams: StandardStreams
    ) -> commands.Command:
        return await self.start_exec_as(handle, argv, env, streams, ExecOverrides())

    async def start_exec_as(
        self,
        handle: str,
        argv: Sequence[str],
        env: Mapping[str, str],
        streams: StandardStreams,
        overrides: ExecOverrides,
    ) -> commands.Command:
        container = await self.running(handle)
        process = await asyncio.to_thread(container.exec_process, argv, env, overrides)
        variables = dict(each.split("=", 1) for each in process["env"])
        check_program(container.rootfs, argv, variables, process["cwd"])
        relay = self.output_relay(handle) if overrides.keep_background else None
        return await commands.start(self._runsc, container, process, streams, self.inspect, relay)

    async def open_files(self, handle: str) -> FileAccess:
        """Return the view of the process that serves the container's files, with its mounts."""
        container = await self.running(handle)
        gofer = find_process(self._runsc.gofer_pid(handle))
        access = container.open_files(gofer) if gofer else None
        if access is not None and access.root is not None:
            if access.user_namespace is not None:  # the files have the host's IDs
                os.close(access.user_namespace)
            if os.path.samestat(os.fstat(access.root), container.rootfs.stat()):
                return replace(access, user_namespace=None)
            os.close(access.root)  # another process has that PID
        raise BackendError(f"container {handle} has just exited")

    async def listeners(self, handle: str) -> Sequence[tuple[str, int]]:
        return await sockets.listeners(self._runsc, await self.running(handle))

    async def connect(self, handle: str, port: int) -> socket.socket:
        return await sockets.connect(self._runsc, await self.running(handle), port)
