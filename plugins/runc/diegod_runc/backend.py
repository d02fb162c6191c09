"""The runc backend: adds runc or crun, and their `exec`, to `OciBackend`."""

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from diegod.backends.oci import OciBackend, OciRuntime
from diegod.contracts.backend import Capabilities, ExecResult, Owner
from diegod.contracts.exec import ExecOverrides, StandardStreams
from diegod.oci import apparmor
from diegod.oci.state import POLL_S

from diegod_runc.access import exec_process, execution
from diegod_runc.runc import ContainerPausedError, Runc
from diegod_runc.runtime_choice import packages_of
from diegod_runc.runtimes import Runtimes
from diegod_runc.settings import runtime_setting


class RuncBackend(OciBackend):
    name = "runc"
    own_settings = ("runtime",)
    keeps_background = True

    _runtimes: Runtimes

    def __init__(self, owner: Owner, state_dir: Path, settings: Mapping[str, object]) -> None:
        super().__init__(owner, state_dir, settings)
        self._runtime_setting = runtime_setting(settings)

    @property
    def capabilities(self) -> Capabilities:
        base = super().capabilities
        return replace(base, isolation=f"{base.isolation} (runc)")

    def required_programs(self) -> Mapping[str, str]:
        return packages_of(self._runtime_setting)

    def create_runtime(self, root: Path) -> Runc:
        self._runtimes = Runtimes(self._names, self._runtime_setting)
        return self._runtimes.selected

    async def open(self) -> None:
        await super().open()
        await exec_process.kill_orphans(self._ready.cgroups, self._names.cgroup)

    def _runtime_of(self, handle: str) -> Runc:
        return self._runtimes.of(handle)

    def _runtime_handles(self) -> list[str]:
        return self._runtimes.handles()

    def _release_runtime(self, runtime: OciRuntime) -> None:
        if not self._runtimes.handles():
            self._runtimes.unmount()

    async def exec(
        self, handle: str, argv: Sequence[str], env: Mapping[str, str], timeout_s: float
    ) -> ExecResult:
        bundle_dir = (await self.running(handle)).bundle
        await apparmor.reload_if_removed(self._ready.host.apparmor)
        runtime, loop = self._runtime_of(handle), asyncio.get_running_loop()
        deadline = loop.time() + timeout_s
        while True:
            with suppress(ContainerPausedError):
                return await execution.execute(
                    runtime, handle, bundle_dir, argv, env, deadline - loop.time()
                )
            async with asyncio.timeout_at(deadline):
                await self._wait_while_paused(handle)

    async def _wait_while_paused(self, handle: str) -> None:
        """Wait while the container is paused, because crun rejects commands during that time.

        A backup pauses a container, and resumes it within a time limit.
        """
        cgroup = self._names.container_cgroup(handle)
        while self._ready.cgroups.is_frozen(cgroup):  # noqa: ASYNC110 (cgroup v1 has no event)
            await asyncio.sleep(POLL_S)

    async def start_exec(
        self, handle: str, argv: Sequence[str], env: Mapping[str, str], streams: StandardStreams
    ) -> exec_process.RuncExecProcess:
        return await self.start_exec_as(handle, argv, env, streams, ExecOverrides())

    async def start_exec_as(
        self,
        handle: str,
        argv: Sequence[str],
        env: Mapping[str, str],
        streams: StandardStreams,
        overrides: ExecOverrides,
    ) -> exec_process.RuncExecProcess:
        ready, bundle_dir = self._ready, (await self.running(handle)).bundle
        cgroup = self._names.container_cgroup(handle)
        await apparmor.reload_if_removed(ready.host.apparmor)
        runtime = self._runtime_of(handle)
        target = exec_process.ExecTarget(runtime, ready.cgroups, handle, bundle_dir, cgroup)
        while True:
            await self._wait_while_paused(handle)
            with suppress(ContainerPausedError):
                async with self._tools_at_once:
                    return await exec_process.start_process(target, argv, env, streams, overrides)
