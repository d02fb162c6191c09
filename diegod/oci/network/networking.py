"""Connects containers to the cluster's network and DNS, and repairs the host's network."""

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import replace

from diegod.contracts.backend import (
    ServiceNetwork,
    ServicePorts,
    UdpPort,
)
from diegod.contracts.network import BridgeNetwork, ClusterNetwork
from diegod.oci import etc, host, rootfs, safe_paths
from diegod.oci.network.guard import guard
from diegod.oci.record import bundle_of
from diegod.oci.state import OciState

_SERVICE_DOMAIN = "internal"  # the DNS domain of services: `db` resolves as `db.internal`


class OciNetworking(OciState):
    def service_network(self) -> ServiceNetwork:
        return ServiceNetwork(self._network.gateway, self._settings.name_servers)

    async def configure_service_routing(self, ports: ServicePorts | None) -> None:
        await self._network.routing.configure_service_routing(ports)
        self._uses_cell_dns = ports is not None
        self._update_resolver()

    async def set_udp_forwarding(self, ports: Sequence[UdpPort]) -> None:
        await self._network.routing.set_udp_forwarding(ports)

    def bridge_network(self) -> BridgeNetwork:
        return self._network.bridge_network()

    async def move_to_subnet(self, subnet: str) -> bool:
        if await self.handles():
            return False
        try:
            return await self._network.move_to_subnet(subnet)
        finally:
            self._update_resolver()

    async def join_cluster_network(self, network: ClusterNetwork) -> None:
        await self._network.routing.join(network)
        self._uses_cell_dns = False
        self._update_resolver()

    def avoid_addresses(self, is_held: Callable[[str], bool]) -> None:
        self._network.slots.avoid_addresses(is_held)

    async def repair_host(self, report: Callable[[str], None]) -> None:
        network = self._network
        restores = [network.restore_bridge, network.restore_forwarding, network.restore_ports]
        updates = [network.follow_uplinks, network.follow_mtu, self._renew_name_servers]
        await guard(network.table, [*restores, network.restore_ipv6, *updates], report)

    def _update_resolver(self) -> None:
        self._opened = replace(self._ready, resolv_conf=self._resolver())

    def _resolver(self) -> str:
        """Return the resolv.conf for containers."""
        found = self._host_resolv_conf
        if not (self._uses_cell_dns or self._network.routing.resolves_names):
            return found
        return etc.with_search(etc.with_servers(found, [self._network.gateway]), _SERVICE_DOMAIN)

    async def _renew_name_servers(self) -> str:
        """Update the containers' resolv.conf if the host's has changed, and return a message or "".

        A file that its container has edited is left unchanged.
        """
        found = host.resolver(self._settings.name_servers)
        if found == self._host_resolv_conf:
            return ""
        self._host_resolv_conf = found
        before, now = self._ready.resolv_conf, self._resolver()
        if now == before:
            return ""
        self._opened = replace(self._ready, resolv_conf=now)
        for directory in map(self._records.directory, self._records.handles()):
            root = rootfs.rootfs_of(bundle_of(directory)) if directory else None
            if root is None or safe_paths.read_text(root, "etc/resolv.conf") != before:
                continue
            with suppress(OSError):  # the container is being destroyed
                safe_paths.replace_text(root, "etc/resolv.conf", now)
        return "the host's DNS servers changed; updated resolv.conf in the containers"
