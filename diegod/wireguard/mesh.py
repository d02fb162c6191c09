"""Keeps this machine's WireGuard peers in sync with the list in the BBS.

Each machine publishes its own public key through the BBS. Existing tunnels continue to work while
the BBS or the agent is down.

In the mode `auto`, a machine with a public address publishes its key, and one with a private
address does so once it sees such a key. A machine has no interface until a peer needs one.
"""

import asyncio
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Protocol

import structlog

from diegod.internal.v1.ring_pb2 import MeshNode, ReadMeshReply
from diegod.models.errors import DomainError
from diegod.models.network.encryption import (
    AUTO,
    NO_HANDSHAKE,
    OFFERED,
    UNENCRYPTED,
    WIREGUARD_BLOCKED,
    is_public,
)
from diegod.v1.cluster_pb2 import Alarm
from diegod.wireguard.addresses import Peer, address_of, is_taken, way
from diegod.wireguard.handshake_alarms import handshake_alarm
from diegod.wireguard.link import WireguardError, WireguardLink, is_own_address
from diegod.wireguard.plain_hosts import PlainHosts

_LOOK_EVERY_S = 3.0
#: A key takes a few polls to reach the other machines, so only a longer wait is a fault.
_POLLS_BEFORE_ALARM = 7
#: How long to wait for the first successful sync. Until then, proxies use their last configuration.
_PATIENCE_S = 10.0

_log = structlog.get_logger("mesh")


class KnowsMesh(Protocol):
    """Reads and stores mesh nodes in the BBS. Both methods raise DomainError."""

    async def read_mesh(self, *, lists_cells: bool) -> ReadMeshReply: ...

    async def keep_mesh_node(self, node: MeshNode) -> None: ...


@dataclass(frozen=True)
class MeshPlace:
    """This machine's endpoint, and its value of `network.mesh`."""

    host: str
    port: int
    mode: str


class Mesh:
    def __init__(
        self,
        bbs: KnowsMesh,
        link: WireguardLink,
        place: MeshPlace,
        ip_of: Callable[[str], str],
        plain: PlainHosts,
    ) -> None:
        """Create the mesh. `ip_of` resolves a host (blocking), or returns "" if it cannot."""
        self._bbs = bbs
        self._link = link
        self._place = place
        self._ip_of = ip_of
        self._plain = plain
        self._own_ip = ""
        self._is_member = place.mode != AUTO  # whether it publishes its key
        self._has_link = self._is_member or link.is_up()
        self._known: dict[str, str] = {}  # host -> its address in the encrypted network
        self._acquainted: set[str] = set()  # the keys of peers that have completed a handshake
        self._synced: object = None  # the interface's current key and peers
        self._keyed: Collection[str] = ()  # the hosts that have a key
        self._wanted: Collection[str] = ()  # the hosts of the present cells that need a tunnel
        self._waiting: Mapping[str, int] = {}  # those without a handshake, with the polls so far
        self._error = ""
        self.problem = ""  # the error, unless all traffic continues without encryption
        self._settled = asyncio.Event()
        self.on_change: list[Callable[[], None]] = []

    def way(self, host: str, ip: str) -> str:
        """See `addresses.way`."""
        is_strict = host not in self._known and self._is_strict(host) and self._needs_tunnel(ip)
        return way(host, ip, self._known, self._place.host, is_strict=is_strict)

    def _is_strict(self, host: str) -> bool:
        return self._place.mode != OFFERED and host not in self._plain

    def _needs_tunnel(self, ip: str) -> bool:
        if self._place.mode != AUTO:
            return True
        return not is_own_address(ip) if is_public(ip) else is_public(self._own_ip)

    async def settle(self) -> None:
        """Wait until the results of `way` are valid."""
        self._own_ip = self._own_ip or await asyncio.to_thread(self._ip_of, self._place.host)
        if self._has_link:
            await self._settled.wait()

    def alarms(self, *, probes_tunnels: bool = False) -> Iterator[Alarm]:
        """Report the missing handshakes. `probes_tunnels`: the role reports closed ports itself."""
        if lenient := [each for each in self._waiting if not self._is_strict(each)]:
            yield self._alarm(UNENCRYPTED if self._place.mode == AUTO else NO_HANDSHAKE, lenient)
        blocked = [
            host
            for host, polls in self._waiting.items()
            if polls > _POLLS_BEFORE_ALARM and self._is_strict(host)
            if not (probes_tunnels and host in self._keyed)
        ]
        if blocked and not self.problem:
            yield self._alarm(WIREGUARD_BLOCKED, blocked)

    def _alarm(self, kind: str, hosts: Sequence[str]) -> Alarm:
        return handshake_alarm(kind, hosts, self._keyed, self._place.port, self._error)

    async def check(self, timeout_s: float) -> Alarm | None:
        """Try the handshakes with the present cells. Return the fault that would block traffic."""
        blocked: list[str] = []
        with suppress(TimeoutError):
            async with asyncio.timeout(timeout_s):
                while True:
                    has_read = await self._poll(lists_cells=True)
                    blocked = [*filter(self._is_strict, self._waiting)]
                    if self.problem or (has_read and not blocked):
                        break
                    await asyncio.sleep(_LOOK_EVERY_S / 3)
        return self._alarm(WIREGUARD_BLOCKED, blocked) if blocked else None

    async def keep(self) -> None:
        """Keep the peers in sync until cancelled."""
        time = asyncio.get_running_loop().time
        patient_until = time() + _PATIENCE_S
        while True:
            has_read = await self._poll(lists_cells=self._plain.hosts is None)
            if has_read and (not self._error or time() > patient_until):
                self._settled.set()
            await asyncio.sleep(_LOOK_EVERY_S)

    async def _poll(self, *, lists_cells: bool) -> bool:
        """Return whether the BBS has replied."""
        before = (self._known, self._plain.hosts, self._own_ip, self.problem)
        try:
            await self._follow(await self._bbs.read_mesh(lists_cells=lists_cells))
            error = ""
        except (WireguardError, OSError) as failure:
            error = f"cannot set up encryption between machines: {failure}"
        except DomainError as failure:  # existing tunnels continue to work
            _log.info("mesh.read_failed", why=failure.message)
            return False
        if error != self._error:
            _log.warning("mesh.problem", problem=error or "resolved")
        is_needed = self._place.mode != AUTO or any(map(self._is_strict, self._wanted))
        self._error, self.problem = error, error if is_needed else ""
        waiting = sorted({*self._wanted} - self._known.keys())
        self._waiting = {host: self._waiting.get(host, 0) + 1 for host in waiting}
        if (self._known, self._plain.hosts, self._own_ip, self.problem) != before:
            for notify in self.on_change:
                notify()
        return True

    async def _follow(self, reply: ReadMeshReply) -> None:
        cells, own_host = reply.cell_hosts, self._place.host
        if self._place.mode == AUTO and self._plain.hosts is None and not cells:
            return  # the BBS members are not all upgraded, so this machine can still be downgraded
        self._keyed = {node.host for node in reply.nodes}
        hosts = {own_host, *self._keyed, *cells}
        ips = await asyncio.to_thread(lambda: {each: self._ip_of(each) for each in hosts})
        self._own_ip = ips[own_host] or self._own_ip
        wanted = {h for h, ip in ips.items() if h != own_host and ip and self._needs_tunnel(ip)}
        self._wanted = {each for each in wanted if cells.get(each)}
        if cells and self._own_ip:  # a name that does not resolve may be public
            pending = {each for each in cells if each in wanted or not ips[each]}
            await asyncio.to_thread(self._plain.retain, pending - self._known.keys())
        has_peer = not wanted.isdisjoint(self._keyed)
        self._has_link |= has_peer
        self._is_member |= self._has_link or is_public(self._own_ip)
        if self._is_member:
            own_key = await self._publish(reply.nodes)
            others = [each for each in reply.nodes if each.public_key != own_key and ips[each.host]]
            if self._has_link:
                peers = [Peer(n.public_key, ips[n.host], n.port, tuple(n.subnets)) for n in others]
                await self._connect(own_key, peers)
            met = (each for each in others if each.public_key in self._acquainted)
            self._known = {n.host: address_of(n.public_key) for n in met if n.host in wanted}

    async def _publish(self, nodes: Sequence[MeshNode]) -> str:
        """Return the public key. Another role of this machine may have replaced it."""
        key = await asyncio.to_thread(self._link.public_key)
        if is_taken(key, (node.public_key for node in nodes)):
            await asyncio.to_thread(self._link.new_key)
            key = await asyncio.to_thread(self._link.public_key)
        own = MeshNode(public_key=key, host=self._place.host, port=self._place.port)
        if (key, own.host, own.port) not in ((n.public_key, n.host, n.port) for n in nodes):
            await self._bbs.keep_mesh_node(own)
        return key

    async def _connect(self, own_key: str, peers: Sequence[Peer]) -> None:
        """Configure every machine with a key, because its mode may differ from this one's."""
        if (own_key, {*peers}) != self._synced or not self._link.is_up():
            await asyncio.to_thread(self._link.sync, peers)
            self._synced = (own_key, {*peers})
        if strangers := [peer for peer in peers if peer.public_key not in self._acquainted]:
            self._acquainted |= await asyncio.to_thread(self._link.greet, strangers)
