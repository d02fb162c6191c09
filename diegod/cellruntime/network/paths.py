"""Chooses how this cell reaches the containers of each other cell. Pure.

The choice follows from the two cells' settings and addresses. Whether the chosen path works is a
separate question, which the probes answer (`liveness`).
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from enum import Enum
from functools import cached_property
from ipaddress import IPv4Network, ip_address

from diegod.models.network.encryption import is_public
from diegod.models.network.feed_rows import routed_subnets
from diegod.v1.record_pb2 import NetworkNode, PeerProblem

#: A host's route with a shorter prefix, such as 10.0.0.0/8, is a summary and not one network.
_NETWORK_PREFIX_MIN = 16


class Tunnel(Enum):
    NONE = "none"  # only the peer's host ports are reachable
    SAME_MACHINE = "same_machine"
    VXLAN = "vxlan"
    WIREGUARD = "wireguard"


@dataclass(frozen=True)
class PeerPath:
    node: NetworkNode
    ip: str  # the machine's address; "" if its name does not resolve
    ports_ip: str  # the address for its host ports: `ip`, its mesh address, or "" for none
    tunnel: Tunnel = Tunnel.NONE
    #: The peer's subnets, if those addresses also refer to its containers on this machine.
    subnets: tuple[str, ...] = ()
    accepts_vxlan: bool = False
    obstacle: "PeerProblem.Cause.ValueType | None" = None  # why there is no tunnel
    detail: str = ""

    @property
    def is_meshed(self) -> bool:
        return self.ports_ip != self.ip

    @cached_property
    def networks(self) -> tuple[IPv4Network, ...]:
        return tuple(map(IPv4Network, self.subnets))

    @cached_property
    def gateway(self) -> str:
        """The peer's own address at the far end of the tunnel, or "" if there is none."""
        has_tunnel = self.tunnel in (Tunnel.VXLAN, Tunnel.WIREGUARD)
        return str(self.networks[0][1]) if has_tunnel else ""


def host_port_ranges(paths: Iterable[PeerPath]) -> list[range]:
    """Return the automatic host ports of these cells, as ranges that do not overlap."""
    found: list[range] = []
    bounds = {(p.node.first_host_port, p.node.last_host_port + 1) for p in paths}
    for start, stop in sorted(each for each in bounds if each[0]):
        if found and start <= found[-1].stop:
            found[-1] = range(found[-1].start, max(found[-1].stop, stop))
        else:
            found.append(range(start, stop))
    return found


def is_same_machine(own: NetworkNode, peer: NetworkNode) -> bool:
    """Whether two nodes are on the same machine.

    After a reboot, a cell's node has the earlier `machine_id` until its agent has started.
    """
    return peer.machine_id == own.machine_id or peer.host == own.host


def choose_path(own: NetworkNode, own_ip: str, path: PeerPath) -> PeerPath:
    """Complete a path that has only its node and its addresses."""
    peer = path.node
    if is_same_machine(own, peer):
        subnets = tuple(each.subnet for each in peer.subnets)
        return replace(path, tunnel=Tunnel.SAME_MACHINE, subnets=subnets)
    subnets = tuple(routed_subnets(peer))
    taken = [*own.host_networks, *(each.subnet for each in own.subnets)]
    overlap = _overlap(subnets, taken)
    path = replace(path, subnets=() if overlap else subnets)
    if obstacle := _mesh_obstacle(own, path):
        return replace(path, obstacle=obstacle, ports_ip="")  # host ports would be unencrypted
    if not subnets or not routed_subnets(own):
        return path  # `status` reports that from the two nodes
    if overlap:
        return replace(path, obstacle=PeerProblem.SUBNET_CONFLICT, detail=overlap)
    plain = _with_vxlan(own, own_ip, path)
    if not path.is_meshed:
        return plain
    # The peer may continue to use VXLAN until it has seen the handshake too.
    return replace(path, tunnel=Tunnel.WIREGUARD, accepts_vxlan=plain.accepts_vxlan)


def _mesh_obstacle(own: NetworkNode, path: PeerPath) -> "PeerProblem.Cause.ValueType | None":
    modes = {own.mesh, path.node.mesh}
    if path.ports_ip and path.is_meshed:
        return None
    if NetworkNode.REQUIRED not in modes:  # the mode `auto` withholds a public peer's address
        return PeerProblem.WIREGUARD_BLOCKED if path.is_meshed else None
    return PeerProblem.MESH_MISMATCH if NetworkNode.OFF in modes else PeerProblem.WIREGUARD_BLOCKED


def _with_vxlan(own: NetworkNode, own_ip: str, path: PeerPath) -> PeerPath:
    peer = path.node
    if not own.vxlan_port or not peer.vxlan_port:
        return replace(path, obstacle=PeerProblem.MESH_MISMATCH)
    if not own_ip or not path.ip:
        detail = f"cannot resolve {peer.host if own_ip else own.host}"
        return replace(path, obstacle=PeerProblem.NO_TUNNEL, detail=detail)
    if ip_address(own_ip).version != ip_address(path.ip).version:
        detail = f"{own_ip} and {path.ip} are not of the same IP version"
        return replace(path, obstacle=PeerProblem.NO_TUNNEL, detail=detail)
    has_consent = own.vxlan_over_public and peer.vxlan_over_public
    if (is_public(own_ip) or is_public(path.ip)) and not has_consent:
        return replace(path, obstacle=PeerProblem.PUBLIC_ADDRESSES)
    return replace(path, tunnel=Tunnel.VXLAN, accepts_vxlan=True)


def _overlap(subnets: Iterable[str], taken: Sequence[str]) -> str:
    networks = [each for each in map(IPv4Network, taken) if each.prefixlen >= _NETWORK_PREFIX_MIN]
    for subnet in map(IPv4Network, subnets):
        for network in networks:
            if subnet.overlaps(network):
                return f"{subnet} overlaps {network}"
    return ""
