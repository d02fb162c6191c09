"""Connects the backend's bridge and its running containers to the cluster network."""

import asyncio
import os
from collections.abc import Callable, Sequence
from contextlib import suppress
from ipaddress import ip_address

from diegod.backends import published_ports
from diegod.contracts.backend import BackendError, PublishedRange
from diegod.contracts.network import ClusterNetwork

from diegod_docker import links, resolver
from diegod_docker.cluster_rules import ClusterRules, PublishedPorts
from diegod_docker.engine import DockerEngine
from diegod_docker.names import DockerNames
from diegod_docker.network import DockerNetwork
from diegod_docker.records import DockerRecord, DockerRecords

_CHECK_EVERY_S = 5.0
#: Docker starts a proxy process for each published port, so longer ranges bypass it.
_DOCKER_RANGE_MAX = 32


class ClusterLink:
    def __init__(
        self,
        engine: DockerEngine,
        names: DockerNames,
        network: DockerNetwork,
        records: DockerRecords,
    ) -> None:
        self._engine = engine
        self._names = names
        self._network = network
        self._records = records
        self._rules = ClusterRules(names)
        self._cluster: ClusterNetwork | None = None
        self._connected: set[str] = set()  # handles
        self._ports_are_stale = False
        self._ranges: published_ports.Published = {}
        self._reading_ports = asyncio.Lock()

    @property
    def dns_server(self) -> str:
        """The address to which containers send DNS queries, or "" if Docker resolves names."""
        return self._network.gateway if self._cluster and self._cluster.resolves_names else ""

    async def join(self, cluster: ClusterNetwork) -> None:
        if self._cluster is None or cluster.resolves_names != self._cluster.resolves_names:
            self._connected.clear()
        self._cluster = cluster
        await self.update_rules()

    def long_ranges(self, published: Sequence[PublishedRange]) -> list[PublishedRange]:
        """Return the port ranges that are too long for Docker, which our nftables rules forward.

        Raise BackendError if any port in `published` is in use.
        """
        if not published:
            return []
        others = (each for ranges in self._recorded_ranges().values() for each in ranges)
        published_ports.require_free(published, list(map(published_ports.claim, others)))
        if self._cluster is None:
            return []
        return [
            each for each in published if each.count > _DOCKER_RANGE_MAX and ":" not in each.host_ip
        ]

    def _recorded_ranges(self) -> published_ports.Published:
        return {
            record.address: [PublishedRange(*each) for each in record.long_ranges]
            for record in map(self._records.load, self._records.handles())
            if record is not None and record.long_ranges
        }

    async def update_rules(self) -> None:
        """Write the rules for the current bridge."""
        if self._cluster is not None:
            await self._update_ports()
            await self._rules.apply(self._network.describe(), self._cluster.interfaces)

    async def leave(self) -> None:
        self._cluster = None
        await self._rules.remove()

    async def connect(self, record: DockerRecord) -> None:
        """Connect a running container to the cluster network: set up its DNS and its ports.

        This cannot be done earlier, because Docker creates the network namespace at the start.
        """
        if self._cluster is None or record.is_off_bridge or record.handle in self._connected:
            return
        if (namespace_fd := await self._open_namespace(record)) is not None:
            try:
                if gateway := self.dns_server:
                    await resolver.redirect(namespace_fd, record.address, gateway)
            finally:
                os.close(namespace_fd)
            await links.enable_hairpin(self._network.bridge)
            await self._update_ports()
            # Docker keeps sending tracked UDP flows to its proxy, which hides the source address.
            udp = [PublishedRange(*each) for each in record.udp_ranges]
            await published_ports.forget_udp_flows(udp, self._network.gateway)
            self._connected.add(record.handle)

    async def disconnect(self, handle: str) -> None:
        """Remove the host ports of a container that has been removed."""
        self._connected.discard(handle)
        if self._cluster is not None:
            with suppress(BackendError, OSError):  # `repair` retries, and reports errors
                await self._update_ports()

    async def repair(self, report: Callable[[str], None]) -> None:
        """Periodically restore the firewall rules, and connect running containers that need it.

        Such containers may have been started by an earlier agent. This method never returns.
        """
        while True:
            try:
                if await self._rules.repair():
                    report(
                        "the firewall rules for the Docker bridge were changed (was the firewall"
                        " reloaded?); restored them"
                    )
                if self._cluster is not None and self._ports_are_stale:
                    await self._update_ports()
                for handle in sorted({*self._records.handles()} - self._connected):
                    record = self._records.load(handle)
                    if record is not None and record.start_called and not record.ended:
                        await self.connect(record)
            except (BackendError, OSError) as error:
                report(f"cannot connect the Docker containers to the cluster network: {error}")
            await asyncio.sleep(_CHECK_EVERY_S)

    async def _update_ports(self) -> None:
        async with self._reading_ports:
            self._ports_are_stale = True
            before, ranges = self._ranges, self._recorded_ranges()
            await self._rules.set_ports(await self._published_ports(), ranges)
            self._ranges = ranges
            for address in before.keys() ^ ranges.keys():
                changed = ranges.get(address) or before[address]
                await published_ports.forget_udp_flows(changed, self._network.gateway)
            self._ports_are_stale = False

    async def _published_ports(self) -> PublishedPorts:
        return {
            (port["Type"], port["PublicPort"]): (endpoint["IPAddress"], port["PrivatePort"])
            for container in await self._engine.get("/containers/json", self._names.filters())
            if (endpoint := container["NetworkSettings"]["Networks"].get(self._names.network))
            for port in container["Ports"] or ()
            if port.get("PublicPort") and endpoint["IPAddress"]
            # A port that is bound to one address must not be opened on the others.
            if ip_address(port.get("IP") or "::").is_unspecified
        }

    async def _open_namespace(self, record: DockerRecord) -> int | None:
        """Return a descriptor of the network namespace, or None if the container does not run."""
        if not (pid := await self._pid(record)):
            return None
        try:
            fd = os.open(f"/proc/{pid}/ns/net", os.O_RDONLY | os.O_CLOEXEC)
        except (FileNotFoundError, ProcessLookupError):
            return None
        is_same = False
        try:
            is_same = await self._pid(record) == pid  # otherwise the pid may have been reused
        finally:
            if not is_same:
                os.close(fd)
        return fd if is_same else None

    async def _pid(self, record: DockerRecord) -> int:
        found = await self._engine.find(f"/containers/{record.container}/json")
        return int(found["State"]["Pid"]) if found else 0
