"""Container networking: one bridge per cell and one network namespace per container.

Namespaces are created in advance, each in a slot. A container leases a slot for its lifetime.
"""

import asyncio
import json
import shutil
import threading
from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import Future
from contextlib import suppress
from dataclasses import asdict
from functools import partial
from ipaddress import IPv4Network
from pathlib import Path
from typing import TypeVar

from diegod.backends import published_ports as published
from diegod.contracts.backend import (
    BackendError,
    Destination,
    PortSpec,
    PublishedRange,
    ServicePorts,
    UdpPort,
)
from diegod.contracts.network import BridgeNetwork, ClusterNetwork
from diegod.models.network.container_ipv6 import ipv6_of
from diegod.models.network.published_ports import fixed_claims
from diegod.world.atomic_files import write_atomically

from diegod_runc import bridge, host, namespaces, nat, processes, uplinks
from diegod_runc.addresses import Subnet
from diegod_runc.forwarding import Forwarding
from diegod_runc.ipv6_host import Ipv6Host
from diegod_runc.leases import Leases
from diegod_runc.localhost import Localhost
from diegod_runc.names import Names
from diegod_runc.namespaces import Namespaces
from diegod_runc.neighbours import Neighbours
from diegod_runc.settings import METADATA, RuncSettings, parse_subnet

_BATCH_MAX = 4  # whoever waits for the first of a batch waits for all of it
_GONE_TRIES_MAX = 200
_GONE_PAUSE_S = 0.02

T = TypeVar("T")


class Network:
    """`open` comes first; the others count on what it makes."""

    _subnet: Subnet
    _namespaces: Namespaces
    _ports: nat.MappedPorts
    _neighbours: Neighbours
    _closed_links: Sequence[str]
    _uplinks: Sequence[str]
    _mtu_links: Sequence[str]
    _nft: str

    def __init__(self, names: Names, settings: RuncSettings, state_dir: Path) -> None:
        self._names = names
        self._settings = settings
        self._leases = Leases(state_dir / "leases")
        self._subnet_file = state_dir / "subnet.json"
        self._services_file = state_dir / "services.json"
        self._datagrams_file = state_dir / "datagrams.json"
        self._cluster_file = state_dir / "cluster.json"
        self._cluster: ClusterNetwork | None = None
        self._datagrams: Sequence[UdpPort] = ()
        self._forwarding = Forwarding(bridge.exists)
        self._ipv6 = Ipv6Host(names, settings)
        self._localhost = Localhost()
        self._published: dict[str, Sequence[PublishedRange]] = {}  # by container address
        self._spare: deque[int] = deque()
        self._waiting = 0  # containers that want a slot
        self._making = asyncio.Lock()
        self._refill: asyncio.Task[None] | None = None
        self._services: ServicePorts | None = None
        self._cursor = 0  # where the search for an unused slot continues
        self._released: dict[int, None] = {}  # slots, the least recently used first
        self._is_held: Callable[[str], bool] = lambda _: False
        self._mtu = 0  # of all namespaces
        self._moving = asyncio.Lock()  # a repair must not restore the previous subnet

    async def open(
        self, nft: str, servers: Sequence[str], ranges: published.Published | None = None
    ) -> None:
        """Make bridge, table and folders, or find them. Ports are mapped by `reopen_ports`.

        `ranges`: the published ports of the containers that exist.
        """
        self._published = dict(ranges or {})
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
        self._services = self._kept_services()
        self._datagrams = self._kept_datagrams()
        # `join` removes the services file, so that file is the newer one if both exist.
        self._cluster = None if self._services else self._stored_cluster()
        self._ports = nat.MappedPorts(nft, self._rules())
        self._find_spares()
        self._mtu_links = await asyncio.to_thread(self._find_mtu_links)
        await self._follow_mtu()

    async def _use_subnet(self, subnet: Subnet) -> None:
        self._subnet = subnet = Subnet(subnet.network, self._ipv6.is_enabled)
        self._namespaces = Namespaces(self._names, subnet)
        self._neighbours = Neighbours(self._nft, self._names, subnet)
        await self._neighbours.open()
        await asyncio.to_thread(bridge.make, self._names, subnet)

    async def reopen_ports(self, ports: Mapping[int, nat.Target], limits: nat.Limits) -> None:
        """Map all and only these, which are those of the containers that are there."""
        await self._ports.open(ports, limits)
        await self._localhost.open(ports)
        for address in self._published:
            with suppress(BackendError):  # a process took the port while the agent was down
                await self._listen_on_ipv6(address)

    @property
    def gateway(self) -> str:
        """This host, as containers reach it."""
        return self._subnet.gateway

    @property
    def resolves_names(self) -> bool:
        """Whether the cell answers DNS queries as part of the cluster network."""
        return self._cluster is not None and self._cluster.resolves_names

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
        async with self._moving, self._making:
            if self._settings.subnet is not None or self._leases.slots():
                return False
            try:
                if subnet != self._subnet.network:
                    self._spare.clear()
                    self._released.clear()
                    self._cursor = 0
                    await asyncio.to_thread(self._store_subnet, subnet)
                await self._use_subnet(Subnet(subnet))
            except OSError as error:
                why = error.strerror or error
                raise BackendError(f"cannot move the bridge to {subnet}: {why}") from None
            await self._ports.change(self._rules())
        self._refill_soon()
        return True

    async def join(self, cluster: ClusterNetwork) -> None:
        """Connections that the previous rules have redirected continue through conntrack."""
        write_atomically(
            self._cluster_file, json.dumps({**asdict(cluster), "interfaces": [*cluster.interfaces]})
        )
        self._datagrams_file.unlink(missing_ok=True)
        self._services_file.unlink(missing_ok=True)
        self._cluster, self._services, self._datagrams = cluster, None, ()
        await self._ports.change(self._rules())

    def avoid_addresses(self, is_held: Callable[[str], bool]) -> None:
        """The cell may use a held address itself, so no spare namespace may answer for it."""
        self._is_held = is_held
        for slot in [each for each in self._spare if is_held(self.address(each))]:
            self._discard_spare(slot)

    def _stored_cluster(self) -> ClusterNetwork | None:
        with suppress(FileNotFoundError, ValueError, TypeError):
            return ClusterNetwork(**json.loads(self._cluster_file.read_text()))
        return None

    async def configure_service_routing(self, services: ServicePorts | None) -> None:
        """Written down: while an agent begins, connections must not go elsewhere."""
        if services == self._services:
            return
        write_atomically(self._services_file, json.dumps(asdict(services) if services else None))
        self._services = services
        if services is not None:
            self._cluster = None
            self._cluster_file.unlink(missing_ok=True)
        await self._ports.change(self._rules())

    async def set_udp_forwarding(self, ports: Sequence[UdpPort]) -> None:
        """Written down, too."""
        if tuple(ports) == tuple(self._datagrams):
            return
        write_atomically(self._datagrams_file, json.dumps([asdict(port) for port in ports]))
        gone = _targets(self._datagrams) - _targets(ports)
        self._datagrams = tuple(ports)
        await self._ports.change(self._rules())
        for address, port in sorted(gone):
            await _forget_flows(address, port)

    def _kept_datagrams(self) -> Sequence[UdpPort]:
        with suppress(FileNotFoundError, ValueError, TypeError, KeyError):
            return tuple(
                UdpPort(
                    each["address"],
                    each["port"],
                    tuple((str(ip), int(at)) for ip, at in each["targets"]),
                )
                for each in json.loads(self._datagrams_file.read_text())
            )
        return ()

    def _kept_services(self) -> ServicePorts | None:
        with suppress(FileNotFoundError, ValueError, TypeError):
            kept = json.loads(self._services_file.read_text())
            return ServicePorts(**kept) if kept else None
        return None

    async def restore_bridge(self) -> str:
        async with self._moving:
            if await asyncio.to_thread(bridge.is_whole, self._names, self._subnet):
                return ""
            await asyncio.to_thread(bridge.make, self._names, self._subnet)
            await asyncio.to_thread(bridge.plug_cables, self._names)
            if self._subnet.has_ipv6:  # the bridge has lost its neighbour entries
                await _in_own_thread(
                    partial(self._namespaces.update, self._namespaces.all(), self._mtu)
                )
        return "the container bridge or its address was removed; restored it"

    async def restore_forwarding(self) -> str:
        if self._forwarding.is_on():
            return ""
        self._forwarding.need(self._names.short)
        return "net.ipv4.ip_forward, which containers need, was disabled; enabled it again"

    async def restore_ipv6(self) -> str:
        repaired = await asyncio.to_thread(self._ipv6.restore) if self._ipv6.is_enabled else ""
        if repaired:
            await self._ports.change(self._rules())
        return repaired

    async def follow_uplinks(self) -> str:
        """The host may have moved to another network, or joined a VPN."""
        found = await asyncio.to_thread(self._find_uplinks)
        if found == self._uplinks:
            return ""
        self._uplinks = found
        await self._ports.change(self._rules())
        uplinks = ", ".join(found) or "any interface"
        return f"the host's outbound interfaces changed; container traffic uses {uplinks}"

    def _find_uplinks(self) -> list[str]:
        return uplinks.find(
            self._settings.address, self._settings.uplinks, ipv6=self._ipv6.is_enabled
        )

    async def follow_mtu(self) -> str:
        self._mtu_links = await asyncio.to_thread(self._find_mtu_links)
        if not await self._follow_mtu():
            return ""
        return f"the host's MTU changed; containers now use {self._mtu}"

    def _find_mtu_links(self) -> list[str]:
        return uplinks.for_mtu(
            self._settings.address, self._settings.uplinks, ipv6=self._ipv6.is_enabled
        )

    async def _follow_mtu(self) -> bool:
        """Update all namespaces if the MTU has changed, or is not known yet. True: it did."""
        if (mtu := uplinks.smallest_mtu(self._mtu_links)) == self._mtu:
            return False
        async with self._making:
            if mtu == self._mtu:
                return False
            update = partial(self._namespaces.update, self._namespaces.all(), mtu)
            for slot in await _in_own_thread(update):
                if slot in self._spare:
                    self._discard_spare(slot)
            self._mtu = mtu
        return True

    async def restore_ports(self) -> str:
        async with self._moving:
            neighbours = await self._neighbours.restore()
        if not await self._ports.restore() and not neighbours:
            return ""
        return "the container firewall rules were removed (was nftables reloaded?); restored them"

    async def acquire(self, handle: str, *, is_new: bool = False) -> int:
        """A slot for a container: the one it has, or a new one."""
        for slot in () if is_new else self._leases.slots_of(handle):
            if self._namespaces.is_ready(slot):
                return slot
            self._drop(slot)  # the machine was restarted: only the lease is left
        await self._follow_mtu()
        while True:
            slot = await self._next_spare()
            if self._leases.take(slot, handle):
                self._refill_soon()
                return slot

    async def acquire_own(self, handle: str, enter_new: Callable[[], None]) -> int:
        """The same for a namespace that can't be made ahead of need. `enter_new` makes one, and
        moves the calling thread there."""
        for slot in self._leases.slots_of(handle):
            if self._namespaces.is_ready(slot):
                return slot
            self._drop(slot)
        await self._follow_mtu()
        while True:  # another agent of this cell may be faster
            async with self._making:
                free = self._free_slots(1)
                if not self._leases.take(free[0], handle):
                    continue
                if await _made(partial(self._namespaces.make, free, self._mtu, enter_new)):
                    return free[0]
                self._leases.give_back(free[0])

    async def map_ports(self, slot: int, ports: Sequence[PortSpec]) -> None:
        address = self.address(slot)
        taken = self._ports.taken((port.host_port for port in ports), address)
        if taken is not None:
            raise BackendError(
                f"host port {taken} is already used by another container on this cell"
            )
        for port in ports:
            if host.is_listening(port.host_port):
                raise BackendError(
                    f"host port {port.host_port} is already used by a process on this host"
                )
        await self._ports.map({port.host_port: (address, port.container_port) for port in ports})
        await self._localhost.open(port.host_port for port in ports)

    async def publish(self, slot: int, ranges: Sequence[PublishedRange]) -> None:
        address = self.address(slot)
        if address not in self._published:
            others = (published.claim(each) for one in self._published.values() for each in one)
            published.require_free(ranges, [*others, *fixed_claims(self._ports.host_ports)])
            self._published[address] = ranges
        await self._ports.change(self._rules())
        await self._listen_on_ipv6(address)
        await published.forget_udp_flows(ranges, self.gateway)

    async def _listen_on_ipv6(self, address: str) -> None:
        for host_ip, port, target in published.relays(address, self._published[address]):
            try:
                await self._localhost.listen(host_ip, port, target)
            except OSError as error:
                raise BackendError(f"cannot listen on [{host_ip}]:{port}: {error}") from None

    async def _unpublish(self, address: str) -> None:
        if ranges := self._published.pop(address, ()):
            for host_ip, port, _ in published.relays(address, ranges):
                self._localhost.close([port], host_ip)
            await self._ports.change(self._rules())
            await published.forget_udp_flows(ranges, self.gateway)

    async def disconnect(self, handle: str) -> None:
        """Remove a container's veth. Its namespace lives on while other containers share it."""
        for slot in self._leases.slots_of(handle):
            await asyncio.to_thread(bridge.remove_veth, self._names, slot)

    async def limit(
        self, slot: int, ipv4: Sequence[Destination], ipv6: Sequence[Destination] = ()
    ) -> None:
        address = self.address(slot)
        await self._ports.limit({address: ipv4, ipv6_of(address): ipv6})

    async def release(self, handle: str) -> None:
        """Give up what a container has here."""
        for slot in self._leases.slots_of(handle):
            await self._unpublish(self.address(slot))
            self._localhost.close(await self._ports.unmap(self.address(slot)))
            self._drop(slot)

    def address(self, slot: int) -> str:
        return self._subnet.address(slot)

    def namespace(self, slot: int) -> Path:
        return self._namespaces.path(slot)

    async def close(self) -> None:
        await self._localhost.end()
        if self._refill is not None:
            self._refill.cancel()
            await asyncio.wait([self._refill])
            self._refill = None

    async def sweep(self) -> None:
        """Remove everything, also what a broken agent has left: by name, not by memory."""
        await self.close()
        self._spare.clear()
        await self._ports.remove()
        await self._neighbours.remove()
        await self._remove_links()
        self._forwarding.leave(self._names.short)
        await asyncio.to_thread(self._ipv6.remove)
        self._leases.clear()
        self._subnet_file.unlink(missing_ok=True)
        self._cluster_file.unlink(missing_ok=True)
        self._services_file.unlink(missing_ok=True)
        self._datagrams_file.unlink(missing_ok=True)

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
            services=self._services,
            gateway=self.gateway,
            datagrams=self._datagrams,
            cluster=self._cluster,
            published_ports=dict(self._published),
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

    # --- slots ---

    def _drop(self, slot: int) -> None:
        self._namespaces.remove(slot)
        self._leases.give_back(slot)
        self._released.pop(slot, None)
        self._released[slot] = None

    def _discard_spare(self, slot: int) -> None:
        self._spare.remove(slot)
        self._namespaces.remove(slot)

    def _has_spare(self) -> bool:
        """Discards spare namespaces until the first one has an address that is not held."""
        while self._spare and self._is_held(self.address(self._spare[0])):
            self._discard_spare(self._spare[0])
        return bool(self._spare)

    async def _next_spare(self) -> int:
        self._waiting += 1
        try:
            while not self._has_spare():
                async with self._making:
                    if not self._has_spare():
                        await self._make(min(self._waiting, _BATCH_MAX))
        finally:
            self._waiting -= 1
        return self._spare.popleft()

    def _refill_soon(self) -> None:
        if self._refill is None or self._refill.done():
            self._refill = asyncio.create_task(self._fill_up())

    async def _fill_up(self) -> None:
        with suppress(BackendError):  # whoever needs a slot meets the same error and reports it
            while len(self._spare) < self._settings.spare_networks:
                async with self._making:
                    if (lacking := self._settings.spare_networks - len(self._spare)) > 0:
                        await self._make(min(lacking, _BATCH_MAX))

    async def _make(self, count: int) -> None:
        slots = self._free_slots(count)
        self._spare.extend(await _made(lambda: self._namespaces.make(slots, self._mtu)))

    def _free_slots(self, count: int) -> list[int]:
        """Return up to `count` slots that have no lease, no namespace and no held address."""
        leased, slots = self._leases.slots(), self._subnet.slots
        free: list[int] = []
        held = 0
        for slot in self._least_recently_used():
            if slot in leased:
                continue
            if self._is_held(self.address(slot)):
                held += 1
            elif not self._namespaces.exists(slot):
                free.append(slot)
            if len(free) == count:
                break
        if not free and held:
            raise BackendError(
                f"no free IP address in {self._subnet.network} for another container: {held} were"
                " released recently, and other cells may still route to them. Try again later"
            )
        if not free:
            raise BackendError(
                f"no free IP address in {self._subnet.network} for another container"
            )
        self._cursor = (slots.index(free[-1]) + 1) % len(slots)
        return free

    def _least_recently_used(self) -> Iterator[int]:
        slots = self._subnet.slots
        for step in range(len(slots)):
            if (slot := slots[(self._cursor + step) % len(slots)]) not in self._released:
                yield slot
        yield from (slot for slot in self._released if slot in slots)

    def _find_spares(self) -> None:
        """Namespaces that nobody has leased: ready ones are spares, others are removed."""
        leased = self._leases.all()
        for slot in self._namespaces.all():
            if slot in leased:
                continue
            if slot in self._subnet.slots and self._namespaces.is_ready(slot):
                self._spare.append(slot)
            else:
                self._namespaces.remove(slot)
        # The previous agent created its spare namespaces last, so continue after them.
        if (last := max(self._spare or leased, default=0)) in self._subnet.slots:
            self._cursor = self._subnet.slots.index(last) + 1


async def _made(make: Callable[[], list[int]]) -> list[int]:
    try:
        return await _in_own_thread(make)
    except OSError as error:
        why = error.strerror or error
        raise BackendError(f"cannot create the container's network: {why}") from None


async def _in_own_thread(work: Callable[[], T]) -> T:
    """Run `work` in a thread that ends with it: it leaves the host's network and can't go back."""
    result: Future[T] = Future()
    result.set_running_or_notify_cancel()  # from here on a caller who gives up can't disturb it

    def body() -> None:
        try:
            result.set_result(work())
        except BaseException as error:  # handed over to the one who waits
            result.set_exception(error)

    threading.Thread(target=body, name="diegod-runc-netns", daemon=True).start()
    return await asyncio.wrap_future(result)


def _targets(ports: Sequence[UdpPort]) -> set[tuple[str, int]]:
    return {target for port in ports for target in port.targets}


async def _forget_flows(address: str, port: int) -> None:
    """The kernel leads a sender to the same instance for as long as it goes on sending. Without the
    program that can tell it otherwise, this is over once the sender has been silent for 2 min."""
    if (program := shutil.which("conntrack")) is None:
        return
    words = ["-D", "-p", "udp", "--reply-src", address, "--reply-port-src", str(port)]
    await processes.run([program, *words])  # fails where there is none
