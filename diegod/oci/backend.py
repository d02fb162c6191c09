"""The base class of backends with an OCI runtime: implements `ContainerBackend`.

The next agent can find everything that a method creates, because a container is registered before
any of its resources are created, and unregistered only after all of them are gone.
"""

import asyncio
import json
import shutil
from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from diegod.contracts.backend import (
    DEFAULT_CAPABILITIES,
    BackendError,
    Capabilities,
    Destination,
    PublishedRange,
)
from diegod.models.network.container_ipv6 import ipv6_of
from diegod.oci import etc, host, opening, private, standard_input, userns
from diegod.oci.container_access import OciAccess
from diegod.oci.lifecycle import OciLifecycle
from diegod.oci.network import nat
from diegod.oci.network.networking import OciNetworking
from diegod.oci.parent_cgroup import limit_memory
from diegod.oci.preparation import OciPreparation
from diegod.oci.record import bundle_of
from diegod.oci.runtime import OciRuntime


class OciBackend(OciPreparation, OciLifecycle, OciAccess, OciNetworking, ABC):
    """A backend for one OCI runtime. A subclass implements `create_runtime` and `exec`.

    Each base class implements one part of `ContainerBackend`. This class sets up the host (`open`)
    and removes the cell's resources from it (`sweep`).
    """

    @abstractmethod
    def create_runtime(self, root: Path) -> OciRuntime:
        """Return the runtime, whose state belongs in `root`. Raise BackendError if it is unusable.

        `open` calls it.
        """

    def required_programs(self) -> Mapping[str, str]:
        """Return the programs that `open` requires in PATH, each with its Debian package."""
        return {}

    @property
    def capabilities(self) -> Capabilities:
        """Return all features. A subclass removes those that its runtime lacks."""
        has_init = self._opened is None or self._opened.host.init
        options = opening.CAPABILITIES.options - (set() if has_init else {"init"})
        allowed = frozenset({*DEFAULT_CAPABILITIES, *self._settings.allow_capabilities})
        return replace(opening.CAPABILITIES, options=options, allowed_capabilities=allowed)

    async def open(self) -> None:
        found = host.tools(self._name, self.required_programs())
        resolv_conf = self._host_resolv_conf = host.resolver(self._settings.name_servers)
        runtime = self.create_runtime(self._names.runtime_root)
        ready = opening.ready(found, runtime, self._names, self._settings, resolv_conf)
        self._create_directories()
        if runtime.stores_environment and not runtime.root.is_mount():
            private.mount(runtime.root, "50%")
        given = self._settings.preloaded
        directories = await asyncio.to_thread(opening.preloaded, given, self._state_dir)
        self._settings = replace(self._settings, preloaded=directories)
        await self._network.open(found.nft, etc.name_servers(resolv_conf), self._published_ports())
        try:
            await self._network.firewall.reopen(self._mapped_ports(), self._limits())
        except BackendError:
            # no container needs the bridge, and the agent may never restart
            if not self._records.handles():
                await self._network.sweep()
                self._release_runtime(runtime)
            raise
        ready.cgroups.hold(self._names.cgroup)
        self._kill_containers_with_truncated_input(ready.boot_id)
        self._opened = ready
        self._update_resolver()

    def _release_runtime(self, runtime: OciRuntime) -> None:
        """Unmount the runtime's state, unless a container needs it."""
        if runtime.stores_environment and not runtime.handles():
            private.remove(runtime.root)

    async def limit_total_memory(self, memory_mb: int) -> None:
        await asyncio.to_thread(limit_memory, self._names.cgroup, memory_mb)

    def _create_directories(self) -> None:
        self._records.open()
        for path in (self._names.run_dir, self._names.runtime_root, self._names.sockets):
            path.mkdir(mode=0o700, parents=True, exist_ok=True)
        identity = {"cluster_id": self._owner.cluster_id, "cell_id": self._owner.cell_id}
        (self._names.run_dir / "owner.json").write_text(json.dumps(identity))

    def _kill_containers_with_truncated_input(self, boot_id: str) -> None:
        for handle in self._records.handles():
            directory, record = self._records.directory(handle), self._records.load(handle)
            if directory is not None and record is not None:
                standard_input.kill_if_truncated(bundle_of(directory), record.process(boot_id))

    def _mapped_ports(self) -> dict[int, tuple[str, int]]:
        records = (self._records.load(handle) for handle in self._records.handles())
        return {
            int(host_port): (record.address, port)
            for record in records
            if record is not None
            for host_port, port in record.ports.items()
        }

    def _published_ports(self) -> dict[str, list[PublishedRange]]:
        records = (self._records.load(handle) for handle in self._records.handles())
        return {
            record.address: [PublishedRange(*each) for each in record.published]
            for record in records
            if record is not None and record.published
        }

    def _limits(self) -> nat.Limits:
        records = (self._records.load(handle) for handle in self._records.handles())
        return {
            address: [Destination._make(each) for each in destinations]
            for record in records
            if record is not None and record.egress is not None and record.address
            for address, destinations in (
                (record.address, record.egress),
                (ipv6_of(record.address), record.egress_ipv6 or ()),
            )
        }

    async def rootfs_providers(self) -> Sequence[str]:
        return [*(f"preloaded:{name}" for name in sorted(self._settings.preloaded)), "dir"]

    async def sweep(self) -> None:
        removals = (self.destroy(handle) for handle in await self.handles())
        for outcome in await asyncio.gather(*removals, return_exceptions=True):
            if outcome is not None:  # keep the shared resources, so that a retry works
                raise outcome
        await self._network.sweep()
        await self._ready.cgroups.remove(self._names.cgroup)
        await self._ready.cgroups.remove(self._names.conmon_cgroup)
        self._ready.cgroups.remove_if_empty(self._names.cgroup_root)
        self._release_runtime(self._ready.conmon.runtime)
        shutil.rmtree(self._names.run_dir, ignore_errors=True)
        shutil.rmtree(self._state_dir / "containers", ignore_errors=True)
        userns.remove_all(self._names.own_ids(), self._state_dir / "owners")

    async def close(self) -> None:
        await self._network.close()
