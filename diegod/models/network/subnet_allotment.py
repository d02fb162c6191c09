"""Chooses the container subnets of a cell so that they overlap nothing else in the cluster.

The BBS state machine (`apply`) runs this code, so its results are part of the cluster format.
"""

import hashlib
from collections.abc import Iterable, Sequence
from enum import Enum, auto
from functools import lru_cache
from ipaddress import IPv4Address
from typing import NamedTuple

from diegod.v1.record_pb2 import ContainerSubnet, NetworkNode

#: A route to a larger network is a default route, such as a VPN's 0.0.0.0/1.
_HOST_NETWORK_ADDRESSES_MAX = 1 << 24


class AddressSpan(NamedTuple):
    """The addresses of an IPv4 network, as numbers."""

    first: int
    end: int  # the first address after it

    def overlaps(self, other: "AddressSpan") -> bool:
        return self.first < other.end and other.first < self.end

    def contains(self, other: "AddressSpan") -> bool:
        return self.first <= other.first and other.end <= self.end

    @property
    def size(self) -> int:
        return self.end - self.first


class SpanUsage(Enum):
    """The purpose for which a cell uses a network."""

    ALLOTTED = auto()
    RESERVED = auto()  # allotted to a cell that was removed
    BRIDGE = auto()  # the current subnet of a backend
    HOST = auto()


class UsedNetwork(NamedTuple):
    span: AddressSpan
    network: str
    usage: SpanUsage
    cell_id: str
    machine_id: str


class Allotment(NamedTuple):
    subnet: str  # "": none
    overlap: UsedNetwork | None = None  # why the backend cannot retain its current subnet


@lru_cache(maxsize=1 << 16)
def span_of(network: str) -> AddressSpan:
    """Parse a valid IPv4 network or address.

    The result is cached, because all networks of the cluster are parsed whenever a cell joins.
    """
    address, _, prefix_length = network.partition("/")
    first = int.from_bytes(bytes(map(int, address.split("."))), "big")
    return AddressSpan(first, first + (1 << (32 - int(prefix_length or 32))))


def allot_subnets(
    node: NetworkNode,
    earlier: NetworkNode | None,
    others: Sequence[NetworkNode],
    ranges: Sequence[str],
) -> list[Allotment]:
    """Allot a subnet to each backend in `node`, which is the network record of one cell.

    `earlier` is the `NetworkNode` that was stored for this cell before.
    """
    before = {each.backend: each.allotted for each in earlier.subnets} if earlier else {}
    used = _used_networks(node, others)
    # Each backend retains its allotment while the cell's other backends are processed.
    own = {each.backend: before.get(each.backend, "") for each in node.subnets}
    allotments = []
    for subnet in node.subnets:
        previous = own.pop(subnet.backend)
        siblings = [_used(node, each, SpanUsage.ALLOTTED) for each in own.values() if each]
        allotment = _allot(node, subnet, previous, [*siblings, *used], ranges)
        own[subnet.backend] = allotment.subnet
        allotments.append(allotment)
    return allotments


def _allot(
    node: NetworkNode,
    subnet: ContainerSubnet,
    previous: str,
    used: Sequence[UsedNetwork],
    ranges: Sequence[str],
) -> Allotment:
    overlap = None
    if subnet.fixed or subnet.in_use:
        # A machine that joins later must not take the route away from running containers.
        overlap = None if subnet.subnet == previous else _overlap(node, subnet.subnet, used)
        if overlap is None:
            return Allotment(subnet.subnet)
        if subnet.fixed:
            return Allotment("", overlap)
    size = 1 << (32 - subnet.prefix_length)
    if previous and _is_usable(previous, size, used):
        return Allotment(previous, overlap)
    # After a restore, a cell can be on a subnet that the BBS no longer has a record of.
    is_in_range = any(span_of(each).contains(span_of(subnet.subnet)) for each in ranges)
    is_free = is_in_range and _overlap(node, subnet.subnet, used) is None
    if is_free and _is_usable(subnet.subnet, size, used):
        return Allotment(subnet.subnet)
    seed = f"{node.machine_id}/{node.cell_id}/{subnet.bridge}"
    return Allotment(_free_subnet(seed, subnet.prefix_length, used, ranges), overlap)


def _overlap(node: NetworkNode, subnet: str, used: Iterable[UsedNetwork]) -> UsedNetwork | None:
    """Return a used network that `subnet` overlaps, or None.

    Only allotted subnets and the networks of other machines count. An allotted subnet is preferred.
    """
    span = span_of(subnet)
    found = [each for each in used if span.overlaps(each.span)]
    allotted = [each for each in found if each.usage in (SpanUsage.ALLOTTED, SpanUsage.RESERVED)]
    foreign = [each for each in found if each.machine_id != node.machine_id]
    return next(iter(allotted or foreign), None)


def _is_usable(subnet: str, size: int, used: Iterable[UsedNetwork]) -> bool:
    """Return whether the subnet is large enough and overlaps no used network.

    Bridges are ignored, because a bridge that overlaps an allotted subnet must move.
    """
    span = span_of(subnet)
    return span.size >= size and not any(
        span.overlaps(each.span) for each in used if each.usage is not SpanUsage.BRIDGE
    )


def _free_subnet(
    seed: str, prefix_length: int, used: Iterable[UsedNetwork], ranges: Sequence[str]
) -> str:
    """Return a free subnet in `ranges`, or "" if all are used.

    The search starts at a hash of `seed`, so that clusters on one host choose different subnets.
    """
    size = 1 << (32 - prefix_length)
    position = int.from_bytes(hashlib.blake2b(seed.encode(), digest_size=8).digest(), "big")
    taken = sorted({each.span for each in used})
    for within in map(span_of, ranges):
        if within.size < size:
            continue
        start = within.first + position % (within.size // size) * size
        for part in (AddressSpan(start, within.end), AddressSpan(within.first, start)):
            if (first := _first_gap(part, size, taken)) is not None:
                return f"{IPv4Address(first)}/{prefix_length}"
    return ""


def _first_gap(within: AddressSpan, size: int, taken: Sequence[AddressSpan]) -> int | None:
    """Return the first address of the first free, aligned block. `taken` must be sorted."""
    first = within.first
    for span in taken:
        if span.first >= first + size:
            break
        if span.end > first:
            first = -(-span.end // size) * size
    return first if first + size <= within.end else None


def _used_networks(node: NetworkNode, others: Sequence[NetworkNode]) -> list[UsedNetwork]:
    used = [
        _used(other, subnet.allotted, _allotted_usage(other))
        for other in others
        for subnet in other.subnets
        if subnet.allotted
    ]
    machines: dict[str, list[NetworkNode]] = {}
    for each in (node, *others):
        if not each.HasField("removed_at"):
            machines.setdefault(each.machine_id, []).append(each)
    for cells in machines.values():
        used += _cached_networks(tuple(each.SerializeToString() for each in cells))
    return used


@lru_cache(maxsize=1 << 12)
def _cached_networks(nodes: tuple[bytes, ...]) -> Sequence[UsedNetwork]:
    """Return the networks of one machine.

    The result is cached, because the networks of all machines are needed whenever a cell joins.
    """
    return _networks_of_machine([*map(NetworkNode.FromString, nodes)])


def _allotted_usage(node: NetworkNode) -> SpanUsage:
    return SpanUsage.RESERVED if node.HasField("removed_at") else SpanUsage.ALLOTTED


def _networks_of_machine(cells: Sequence[NetworkNode]) -> list[UsedNetwork]:
    """Return the bridges and the other host networks of one machine.

    Cells on one machine report each other's bridges among their host networks.
    """
    bridges = [
        _used(cell, each.subnet, SpanUsage.BRIDGE) for cell in cells for each in cell.subnets
    ]
    networks = {
        network: cell
        for cell in cells
        for network in (*cell.host_networks, *cell.host_addresses)
        if ":" not in network
    }
    hosts = [_used(cell, network, SpanUsage.HOST) for network, cell in networks.items()]
    return bridges + [
        each
        for each in hosts
        if each.span.size <= _HOST_NETWORK_ADDRESSES_MAX
        and not any(bridge.span.contains(each.span) for bridge in bridges)
    ]


def _used(node: NetworkNode, network: str, usage: SpanUsage) -> UsedNetwork:
    return UsedNetwork(span_of(network), network, usage, node.cell_id, node.machine_id)
