"""A cell's bridge and its subnet. It combines the slots, the firewall and the service routing."""

import asyncio
from collections.abc import Sequence
from ipaddress import IPv4Network
from pathlib import Path

from diegod.backends import published_ports as published
from diegod.contracts.backend import (
    BackendError,
)
from diegod.contracts.network import BridgeNetwork

from diegod_runc import bridge, host, namespaces, nat, uplinks
from diegod_runc.addresses import Subnet
from diegod_runc.firewall import Firewall
from diegod_runc.forwarding import Forwarding
from diegod_runc.ipv6_host import Ipv6Host
from diegod_runc.leases import Leases
from diegod_runc.names import Names
from diegod_runc.neighbours import Neighbours
from diegod_runc.service_routing import StoredRouting
from diegod_runc.settings import METADATA, RuncSettings, parse_subnet
from diegod_runc.slots import SlotPool

_GONE_TRIES_MAX = 200
_GONE_PAUSE_S = 0.02


class Network:
    """`open` comes first; the others count on what it makes."""

    _subnet: Subnet
    firewall: Firewall
    _neighbours: Neighbours
    _closed_links: Sequence[str]
    _uplinks: Sequence[str]
    _nft: str

    def __init__(self, names: Names, settings: RuncSettings, state_dir: Path) -> None:
        self._names = names
        self._settings = settings
        self._leases = Leases(state_dir / "leases")
        self._subnet_file = state_dir / "subnet.json"
        self._forwarding = Forwarding(bridge.exists)
        self._ipv6 = Ipv6Host(names, settings)
        self._moving = asyncio.Lock()  # a repair must not restore the previous subnet
        self.slots = SlotPool(names, settings, self._leases)
        self.routing = StoredRouting(state_dir, lambda: self.firewall.apply())

    async def open(
        self, nft: str, servers: Sequence[str], ranges: published.Published | None = None
    ) -> None:
        """Make bridge, table and folders, or find them. Ports are mapped by `firewall.reopen`.

        `ranges`: the published ports of the containers that exist.
        """
        self._names.netns.mkdir(parents=True, exist_ok=True)
        self._leases.open()
        self._nft = nft
        await asyncio.to_thread(self._ipv6.decide)
        await self._use_subnet(await asyncio.to_thread(self._settle_subnet, servers))
        was_no_router = self._forwarding.need(self._names.short)
        self._closed_links = host.links() if was_no_router else []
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
        self._neighbours = Neighbours(self._nft, self._names, subnet)
        await self._neighbours.open()
        await asyncio.to_thread(bridge.make, self._names, subnet)

    @property
    def gateway(self) -> str:
        """This host, as containers reach it."""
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
        """After a crash at any step, `open` completes the move or uses the previous subnet."""
        try:
            subnet = parse_subnet(text)
        except ValueError as error:
            raise BackendError(f"cannot use {text!r} as the container subnet: {error}") from None
        async with self._moving, self.slots.making:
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
        async with self._moving:
            if await asyncio.to_thread(bridge.is_whole, self._names, self._subnet):
                return ""
            await asyncio.to_thread(bridge.make, self._names, self._subnet)
            await asyncio.to_thread(bridge.plug_cables, self._names)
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
        """The host may have moved to another network, or joined a VPN."""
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
        async with self._moving:
            neighbours = await self._neighbours.restore()
        if not await self.firewall.restore() and not neighbours:
            return ""
        return "the container firewall rules were removed (was nftables reloaded?); restored them"

    async def disconnect(self, handle: str) -> None:
        """Remove a container's veth. Its namespace lives on while other containers share it."""
        for slot in self._leases.slots_of(handle):
            await asyncio.to_thread(bridge.remove_veth, self._names, slot)

    async def release(self, handle: str) -> None:
        """Give up what a container has here."""
        for slot in self._leases.slots_of(handle):
            await self.firewall.release(self.slots.address(slot))
            self.slots.drop(slot)

    async def close(self) -> None:
        if hasattr(self, "firewall"):  # `open` may have failed
            await self.firewall.close()
        await self.slots.close()

    async def sweep(self) -> None:
        """Remove everything, also what a broken agent has left: by name, not by memory."""
        await self.close()
        self.slots.forget_spares()
        await self.firewall.remove()
        await self._neighbours.remove()
        await self._remove_links()
        self._forwarding.leave(self._names.short)
        await asyncio.to_thread(self._ipv6.remove)
        self._leases.clear()
        self._subnet_file.unlink(missing_ok=True)
        self.routing.remove()

    async def _remove_links(self) -> None:
        """The bridge goes first: without it nobody can make another cable meanwhile."""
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
            deny=[each for each in self._settings.deny or () if isinstance(each, IPv4Network)],
            unless_named=(METADATA,) if self._settings.deny is None else (),
            host_access=self._settings.host_access,
            closed_links=self._closed_links,
            uplinks=self._uplinks,
            services=self.routing.services,
            gateway=self.gateway,
            datagrams=self.routing.datagrams,
            cluster=self.routing.cluster,
            ipv6=self._ipv6.rules(self._subnet),
        )

    def _settle_subnet(self, servers: Sequence[str]) -> Subnet:
        """The subnet of last time, or the one that was set, or a free one; kept from now on."""
        kept, wanted = bridge.kept_subnet(self._subnet_file), self._settings.subnet
        if kept and wanted in (None, kept):
            return Subnet(kept)
        if kept and self._leases.all():
            raise BackendError(
                f"cannot change the subnet from {kept} to {wanted} while containers use it"
            )
        subnet = wanted or bridge.free_subnet(self._names, servers)
        self._store_subnet(subnet)
        return Subnet(subnet)

    def _store_subnet(self, subnet: IPv4Network) -> None:
        """Remove the spare namespaces first, because their addresses are in the previous subnet."""
        if not self._leases.slots():
            bridge.remove_veths(self._names)
            for slot in namespaces.slots_on(self._names):
                namespaces.remove(self._names, slot)
        bridge.keep_subnet(self._subnet_file, subnet)
