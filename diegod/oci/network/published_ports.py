"""Port checks, rules and conntrack cleanup for backends that publish ports with nftables.

Each port range needs one rule, whatever its size. A port that is published on an IPv6 address gets
no rule: a TCP relay forwards its connections instead.
"""

import asyncio
import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress

from diegod.contracts.backend import BackendError, PublishedRange
from diegod.models.network.published_ports import PortClaim, first_overlap, is_loopback
from diegod.world import host_sockets
from diegod.world.background import find_program
from diegod.world.conntrack import change_entries
from diegod.world.programs import run_program

#: The published ranges of each container, keyed by its address.
Published = Mapping[str, Sequence[PublishedRange]]
Target = tuple[str, int]

_TIMEOUT_S = 30.0
_FLOW = re.compile(r"src=\S+ dst=(\S+) sport=\d+ dport=(\d+)")


def rules(published: Published, *, loopback: bool) -> str:
    """Return the nftables rules that forward published IPv4 ports to their containers.

    `loopback` selects either the ports that are bound to a loopback address or all other ports.
    """
    return "; ".join(
        _rule(address, each)
        for address, ranges in sorted(published.items())
        for each in ranges
        if ":" not in each.host_ip and is_loopback(each.host_ip) == loopback
    )


def _rule(address: str, ports: PublishedRange) -> str:
    protocol, outside = "udp" if ports.udp else "tcp", ports.host_ports
    match = f"ip daddr {ports.host_ip}" if ports.host_ip else "meta nfproto ipv4"
    if ports.count == 1:
        return f"{match} {protocol} dport {outside[0]} dnat ip to {address}:{ports.container_port}"
    rule = f"{match} {protocol} dport {outside[0]}-{outside[-1]} dnat ip to {address}"
    if ports.host_port == ports.container_port:
        return rule
    pairs = ", ".join(f"{port} : {to}" for to, port in enumerate(outside, ports.container_port))
    return f"{rule} : {protocol} dport map {{ {pairs} }}"


def require_free(ranges: Sequence[PublishedRange], of_containers: Sequence[PortClaim]) -> None:
    """Raise BackendError if a container or a host process already uses a port in `ranges`.

    Also raise it if a range is bound to an address that this host does not have.
    """
    if taken := first_overlap(map(claim, ranges), of_containers):
        raise BackendError(f"host port {taken} is already used by another container on this cell")
    for each in ranges:
        if each.host_ip and not host_sockets.is_own_address(each.host_ip):
            raise BackendError(
                f"cannot publish {claim(each)}: this host does not have the address {each.host_ip}"
            )
        if port := host_sockets.first_in_use(each.host_ip, each.host_ports, udp=each.udp):
            used = claim(each)._replace(first=port, last=port)
            raise BackendError(f"host port {used} is already used by a process on this host")


def claim(ports: PublishedRange) -> PortClaim:
    return PortClaim(ports.host_port, ports.host_ports[-1], ports.udp, ports.host_ip)


def relays(address: str, ranges: Sequence[PublishedRange]) -> Iterator[tuple[str, int, Target]]:
    """Yield (host address, host port, target) for each port published on an IPv6 address.

    The target is a port of the container whose IPv4 address is `address`.
    """
    for each in ranges:
        if ":" in each.host_ip:
            for to, port in enumerate(each.host_ports, each.container_port):
                yield each.host_ip, port, (address, to)


async def forget_udp_flows(ranges: Sequence[PublishedRange], gateway: str) -> None:
    """Delete the conntrack entries of UDP flows to `ranges`, so that the current rules apply.

    Otherwise the kernel keeps sending a flow to the destination of its first packet. If
    conntrack(8) is not installed, an entry expires only after its sender has been silent for 2 min.
    """
    udp = [each for each in ranges if each.udp]
    if udp and (conntrack := find_program("conntrack")) is not None:
        with suppress(OSError):  # the flows then expire, as they do without conntrack
            for family in ("ipv4", "ipv6"):
                await asyncio.to_thread(_forget_flows, conntrack, family, udp, gateway)


def _forget_flows(
    conntrack: str, family: str, ranges: Sequence[PublishedRange], gateway: str
) -> None:
    """Delete the flows to published ports, except queries to the cell's DNS server at `gateway`."""
    udp = ["-f", family, "-p", "udp"]  # ports must follow -p
    listing = run_program([conntrack, "-L", *udp], _TIMEOUT_S).text
    flows = filter(None, map(_FLOW.search, listing.splitlines()))
    for host_ip, port in sorted({(flow[1], int(flow[2])) for flow in flows}):
        is_published = any(port in e.host_ports and e.host_ip in ("", host_ip) for e in ranges)
        if is_published and host_ip != gateway and host_sockets.is_own_address(host_ip):
            change_entries(["-D", *udp, "--orig-dst", host_ip, "--orig-port-dst", str(port)])
