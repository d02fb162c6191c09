"""The state that the parts of the backend share, and the status of a container."""

import asyncio
import os
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any, ClassVar
from weakref import WeakValueDictionary

from diegod.contracts.backend import (
    BackendError,
    ContainerSpec,
    ContainerState,
    ContainerStatus,
    Exit,
    Owner,
)
from diegod.oci import host_share, opening, procfs, standard_input
from diegod.oci.conmon import Files
from diegod.oci.names import Names
from diegod.oci.network.cell_network import Network
from diegod.oci.record import Record, Records, bundle_of
from diegod.oci.running import RunningContainer
from diegod.oci.runtime import OciRuntime
from diegod.oci.settings import OciSettings

_TOOLS_AT_ONCE = 2 * (os.cpu_count() or 2)  # more would only compete for the CPUs
POLL_S = 0.02


class OciState:
    #: The backend's usual name, for messages.
    name: ClassVar[str] = "oci"
    #: The keys of `[backends.NAME]` that the subclass reads itself.
    own_settings: ClassVar[Sequence[str]] = ()

    def __init__(self, owner: Owner, state_dir: Path, settings: Mapping[str, object]) -> None:
        self._owner = owner
        self._name = owner.host.backend_name if owner.host else self.name
        settings, suffix = host_share.claim(owner, state_dir, settings)
        self._settings = OciSettings.parse(settings, self._name, self.own_settings)
        self._names = Names.of(owner, self._settings.run_dir, suffix)
        self._state_dir = state_dir
        self._records = Records(state_dir)
        self._network = Network(self._names, self._settings, state_dir)
        self._tools_at_once = asyncio.Semaphore(_TOOLS_AT_ONCE)
        #: One lock per handle: of two concurrent `crun delete` commands, one can fail.
        self._deleting: WeakValueDictionary[str, asyncio.Lock] = WeakValueDictionary()
        self._opened: opening.HostSetup | None = None
        self._uses_cell_dns = False  # whether containers use this host as their DNS server
        self._host_resolv_conf = ""  # the most recently read content

    @property
    def _ready(self) -> opening.HostSetup:
        if self._opened is None:
            raise BackendError(f"the {self._name} backend has not been opened")
        return self._opened

    def configure(self, spec: ContainerSpec, config: dict[str, Any]) -> None:
        """Change a container's config.json before it is written. This runs in a thread.

        The root file system and the spec's mounts are already mounted at `config["root"]["path"]`.
        """

    def host_pids(self, max_pids: int) -> int:
        """Return the limit of the cgroup of a container that may have so many processes."""
        return max_pids

    def _runtime_of(self, handle: str) -> OciRuntime:
        return self._ready.conmon.runtime

    def _runtime_handles(self) -> list[str]:
        return self._ready.conmon.runtime.handles()

    async def handles(self) -> Sequence[str]:
        ready = self._ready
        cgroups = ready.cgroups.children(self._names.cgroup)
        return sorted({*self._records.handles(), *self._runtime_handles(), *cgroups})

    async def inspect(self, handle: str) -> ContainerStatus | None:
        directory = self._records.directory(handle)
        if directory is None:
            return None
        record = self._records.load(handle)
        if record is None:
            return ContainerStatus(handle, ContainerState.PREPARED)
        return await self._status(record, directory)

    async def _status(self, record: Record, directory: Path) -> ContainerStatus:
        """Return the current status. This may wait for conmon to write the final output."""
        ready, handle = self._ready, record.handle
        known = ContainerStatus(handle, ContainerState.PREPARED, address=record.address)
        process = record.process(ready.boot_id)
        if not record.start_called:
            return known
        if process is not None and process.alive():
            if self._runtime_of(handle).waits_for_start(handle, process):
                return known
            return ContainerStatus(handle, ContainerState.RUNNING, process.pid, record.address)
        files, conmon = Files(bundle_of(directory)), record.conmon(ready.boot_id)
        status = await ready.conmon.wait_for_exit_status(handle, files, conmon)
        if status is None or standard_input.is_truncated(files.bundle):
            return replace(known, state=ContainerState.LOST)
        return replace(known, state=ContainerState.EXITED, exit=self._exit(handle, status))

    def _exit(self, handle: str, status: int) -> Exit:
        """Return the `Exit` for an exit status, including whether the OOM killer caused it.

        Status 0 is never reported as an OOM kill, even if a child process was killed.
        """
        cgroup = self._names.container_cgroup(handle)
        return Exit(status, status != 0 and self._ready.cgroups.oom_kills(cgroup) > 0)

    def _process(self, handle: str) -> procfs.Process | None:
        record = self._records.load(handle)
        return record.process(self._ready.boot_id) if record else None

    async def running(self, handle: str) -> RunningContainer:
        """Return the files of a container. Raise BackendError if it is not running."""
        status = await self.inspect(handle)
        directory = self._records.directory(handle)
        if status is None or directory is None or status.state is not ContainerState.RUNNING:
            raise BackendError(f"container {handle} is not running")
        return RunningContainer(handle, bundle_of(directory))
