"""Manages a cell's container network: bridge, subnet, namespaces, firewall and service routing."""

import asyncio
from collections.abc import Sequence
from ipaddress import IPv4Network
from pathlib import Path

from diegod.contracts.backend import (
    BackendError,
)
from diegod.contracts.network import BridgeNetwork
from diegod.oci import host
from diegod.oci.names import Names
from diegod.oci.network import bridge, namespaces, nat, uplinks
from diegod.oci.network import published_ports as published
from diegod.oci.network.addresses import Subnet
from diegod.oci.network.firewall import Firewall
from diegod.oci.network.forwarding import Forwarding
from diegod.oci.network.ipv6_host import Ipv6Host
from diegod.oci.network.leases import Leases
from diegod.oci.network.neighbours import SpoofingFilter
from diegod.oci.network.service_routing import StoredRouting
from diegod.oci.network.slots import SlotPool
from diegod.oci.settings import METADATA, OciSettings, parse_subnet

_GONE_TRIES_MAX = 200
_GONE_PAUSE_S = 0.02


class Network:
    """The network of a cell's containers. Call `open` before any other method."""

    _subnet: Subnet
    firewall: Firewall
    _spoofing_filter: SpoofingFilter
    _closed_links: Sequence[str]
    _uplinks: Sequence[str]
    _nft: str

    def __init__(self, names: Names, settings: OciSettings, state_dir: Path) -> None:
        self._names = names
        self.table = names.table
        self._settings = settings
        self._leases = Leases(state_dir / "leases")
        self._subnet_file = state_dir / "subnet.json"
        self._forwarding = Forwarding(bridge.exists)
        self._ipv6 = Ipv6Host(names, settings)
        self._subnet_lock = asyncio.Lock()  # a repair must not restore the previous subnet
        self.slots = SlotPool(names, settings, self._leases)
        self.routing = StoredRouting(state_dir, lambda: self.firewall.apply())

    async def open(
        self, nft: str, servers: Sequence[str], ranges: published.Published | None = None
    ) -> None:
        """Create the bridge, the nftables table and the directories if they are missing.

        `ranges` has the published ports of the existing containers. Host ports are mapped only when
        the caller then calls `firewall.reopen`.
        """
        self._names.netns.mkdir(parents=True, exist_ok=True)
        self._leases.open()
        self._nft = nft
        await asyncio.to_thread(self._ipv6.configure)
        await self._use_subnet(await asyncio.to_thread(self._select_subnet, servers))
        was_forwarding_off = self._forwarding.need(self._names.short)
        self._closed_links = host.links() if was_forwarding_off else []
        if self._ipv6.is_enabled:
            await asyncio.to_thread(self._ipv6.enable_forwarding)
        self._uplinks = await asyncio.to_thread(self._find_uplinks)
        self.routing.load()
        self.firewall = Firewall(nft, self._rules, ranges or {})
        self.slots.find_spares()
        await self.follow_mtu()

    async def _use_subnet(self, subnet: Subnet) -> None:
        self._subnet = subnet = Subnet(subnet.network, self._ipv6.is_enabled)
        self.slots.use(subnet)
        self._spoofing_filter = SpoofingFilter(self._nft, self._names, subnet)
        await self._spoofing_filter.open()
        await asyncio.to_thread(bridge.ensure, self._names, subnet)

    @property
    def gateway(self) -> str:
        """The host's address on the bridge."""
        return self._subnet.gateway

    def bridge_network(self) -> BridgeNetwork:
        return BridgeNetwork(
            self._names.bridge,
            str(self._subnet.network),
            self.gateway,
            is_fixed=self._settings.subnet is not None,
            name_servers=self._settings.name_servers,
            has_ipv6=self._subnet.has_ipv6,
        )

    async def move_to_subnet(self, text: str) -> bool:
        """Move the bridge to another subnet.

        Return False if the settings fix the subnet or a container uses it. After a crash at any
        step, `open` completes the move or uses the previous subnet.
        """
        try:
            subnet = parse_subnet(text)
        except ValueError as error:
            raise BackendError(f"cannot use {text!r} as the container subnet: {error}") from None
        async with self._subnet_lock, self.slots.creation_lock:
            if self._settings.subnet is not None or self._leases.slots():
                return False
            try:
                if subnet != self._subnet.network:
                    self.slots.forget_spares()
                    await asyncio.to_thread(self._store_subnet, subnet)
                await self._use_subnet(Subnet(subnet))
            except OSError as error:
                why = error.strerror or error
                raise BackendError(f"cannot move the bridge to {subnet}: {why}") from None
            await self.firewall.apply()
        self.slots.refill_soon()
        return True

    async def restore_bridge(self) -> str:
        async with self._subnet_lock:
            if await asyncio.to_thread(bridge.is_intact, self._names, self._subnet):
                return ""
            await asyncio.to_thread(bridge.ensure, self._names, self._subnet)
            await asyncio.to_thread(bridge.attach_veths, self._names)
            if self._subnet.has_ipv6:  # the bridge has lost its neighbour entries
                await self.slots.update_all()
        return "the container bridge or its address was removed; restored it"

    async def restore_forwarding(self) -> str:
        if self._forwarding.is_on():
            return ""
        self._forwarding.need(self._names.short)
        return "net.ipv4.ip_forward, which containers need, was disabled; enabled it again"

    async def restore_ipv6(self) -> str:
        repaired = await asyncio.to_thread(self._ipv6.restore) if self._ipv6.is_enabled else ""
        if repaired:
            await self.firewall.apply()
        return repaired

    async def follow_uplinks(self) -> str:
        """Update the uplinks, which change when the host switches networks or joins a VPN."""
        found = await asyncio.to_thread(self._find_uplinks)
        if found == self._uplinks:
            return ""
        self._uplinks = found
        await self.firewall.apply()
        uplinks = ", ".join(found) or "any interface"
        return f"the host's outbound interfaces changed; container traffic uses {uplinks}"

    def _find_uplinks(self) -> list[str]:
        return uplinks.find(
            self._settings.address, self._settings.uplinks, ipv6=self._ipv6.is_enabled
        )

    async def follow_mtu(self) -> str:
        self.slots.mtu_links = await asyncio.to_thread(self._find_mtu_links)
        if not await self.slots.follow_mtu():
            return ""
        return f"the host's MTU changed; containers now use {self.slots.mtu}"

    def _find_mtu_links(self) -> list[str]:
        return uplinks.for_mtu(
            self._settings.address, self._settings.uplinks, ipv6=self._ipv6.is_enabled
        )

    async def restore_ports(self) -> str:
        async with self._subnet_lock:
            neighbours = await self._spoofing_filter.restore()
        if not await self.firewall.restore() and not neighbours:
            return ""
        return "the container firewall rules were removed (was nftables reloaded?); restored them"

    async def disconnect(self, handle: str) -> None:
        """Remove a container's veth. Its namespace lives on while other containers share it."""
        for slot in self._leases.slots_of(handle):
            await asyncio.to_thread(bridge.remove_veth, self._names, slot)

    async def release(self, handle: str) -> None:
        """Release a container's slot, ports and egress limits."""
        for slot in self._leases.slots_of(handle):
            await self.firewall.release(self.slots.address(slot))
            self.slots.drop(slot)

    async def close(self) -> None:
        if hasattr(self, "firewall"):  # `open` may have failed
            await self.firewall.close()
        await self.slots.close()

    async def sweep(self) -> None:
        """Remove all network resources by name, including those that a crashed agent left."""
        await self.close()
        self.slots.forget_spares()
        await self.firewall.remove()
        await self._spoofing_filter.remove()
        await self._remove_links()
        self._forwarding.leave(self._names.short)
        await asyncio.to_thread(self._ipv6.remove)
        self._leases.clear()
        self._subnet_file.unlink(missing_ok=True)
        self.routing.remove()

    async def _remove_links(self) -> None:
        """Remove the bridge first, to prevent new veths, and then the veths and namespaces."""
        for _ in range(_GONE_TRIES_MAX):
            await asyncio.to_thread(bridge.remove_links, self._names)
            left = namespaces.slots_on(self._names)
            for slot in left:
                namespaces.remove(self._names, slot)
            if not left and not bridge.links(self._names):
                return
            await asyncio.sleep(_GONE_PAUSE_S)
        raise BackendError(
            f"could not remove network interfaces: {', '.join(bridge.links(self._names))}"
        )

    def _rules(self) -> nat.Rules:
        return nat.Rules(
            table=self._names.table,
            bridge=self._names.bridge,
            subnet=self._subnet.network,
            deny=[each for each in self._settings.deny if isinstance(each, IPv4Network)],
            unless_named=(METADATA,),
            host_access=self._settings.host_access,
            closed_links=self._closed_links,
            uplinks=self._uplinks,
            services=self.routing.services,
            gateway=self.gateway,
            datagrams=self.routing.datagrams,
            cluster=self.routing.cluster,
            ipv6=self._ipv6.rules(self._subnet),
        )

    def _select_subnet(self, servers: Sequence[str]) -> Subnet:
        """Return the configured subnet, else the stored one, else a free one, and store it."""
        stored, wanted = bridge.load_subnet(self._subnet_file), self._settings.subnet
        if stored and wanted in (None, stored):
            return Subnet(stored)
        if stored and self._leases.all():
            raise BackendError(
                f"cannot change the subnet from {stored} to {wanted} while containers use it"
            )
        subnet = wanted or bridge.free_subnet(self._names, servers)
        self._store_subnet(subnet)
        return Subnet(subnet)

    def _store_subnet(self, subnet: IPv4Network) -> None:
        """Store the new subnet, after removing the unused namespaces that have old addresses."""
        if not self._leases.slots():
            bridge.remove_veths(self._names)
            for slot in namespaces.slots_on(self._names):
                namespaces.remove(self._names, slot)
        bridge.save_subnet(self._subnet_file, subnet)
