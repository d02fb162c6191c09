"""Finds the host interfaces that outbound container traffic may use.

The host's other interfaces can connect to a management network, an office VPN or the bridges of
other software. Containers must not reach those networks. The functions in this module block, but
only briefly.
"""

import socket
from collections.abc import Sequence
from contextlib import suppress

from diegod.oci.network import netlink

EVERY = "*"
#: Addresses reserved for documentation. No host has them, so they are routed like the internet.
_OUTSIDE, _OUTSIDE_6 = "203.0.113.1", "2001:db8::1"
_DEFAULT_MTU = 1500


def find(own_address: str, wanted: Sequence[str] = (), *, ipv6: bool = False) -> list[str]:
    """Return the interfaces that containers may send through. An empty list allows all.

    The result is `wanted` if that is given. Otherwise it is the interface to the internet and the
    interface that has `own_address`.
    """
    if wanted:
        return [] if EVERY in wanted else sorted(set(wanted))
    with netlink.Netlink() as kernel:
        outside = kernel.outgoing_link(_OUTSIDE)
        cluster = kernel.link_with(_ipv4(own_address))
        has_default_route = outside or (ipv6 and kernel.outgoing_link(_OUTSIDE_6))
    found = {outside, cluster, *(ipv6_links(own_address) if ipv6 else ())}
    return sorted(found - {""}) if has_default_route else []


def others(allowed: Sequence[str]) -> list[str]:
    """Return the interfaces that have an address but that containers may not send through.

    Bridges, loopback and diegod's tunnels are omitted.
    """
    with netlink.Netlink() as kernel:
        addressed = {each.link_index for each in kernel.addresses()}
        links = [
            e for e in kernel.links() if e.is_up and e.link_index in addressed and not e.is_bridge
        ]
    names = {each.name for each in links if not each.name.startswith(("lo", "dx", "diegod-"))}
    return sorted(names.difference(allowed)) if allowed else []


def ipv6_links(own_address: str) -> set[str]:
    """Return the interfaces of the IPv6 default route and of the host's IPv6 address."""
    with netlink.Netlink() as kernel:
        return {kernel.outgoing_link(_OUTSIDE_6), kernel.link_with(_ipv6(own_address))} - {""}


def needs_ipv6(own_address: str) -> bool:
    """Return whether only IPv6 connects the host to the cluster, or to the internet."""
    if not _ipv4(own_address) and _ipv6(own_address):
        return True
    with netlink.Netlink() as kernel:
        return not kernel.outgoing_link(_OUTSIDE) and bool(kernel.outgoing_link(_OUTSIDE_6))


def for_mtu(own_address: str, wanted: Sequence[str] = (), *, ipv6: bool = False) -> list[str]:
    """Return the host interfaces whose MTU limits the containers' MTU.

    The result has the interfaces in `wanted`, the interface to the internet and the interface to
    the cluster. If the host has none of those, it has all interfaces with an address, except
    bridges.
    """
    with netlink.Netlink() as kernel:
        found = {*wanted, kernel.outgoing_link(_OUTSIDE), kernel.link_with(_ipv4(own_address))}
        found.update(ipv6_links(own_address) if ipv6 else ())
        links = [link for link in kernel.links() if link.is_up and link.name != "lo"]
        addressed = {each.link_index for each in kernel.addresses()}
    known = [link.name for link in links if link.name in found]
    return known or [
        each.name for each in links if each.link_index in addressed and not each.is_bridge
    ]


def smallest_mtu(links: Sequence[str]) -> int:
    with netlink.Netlink() as kernel:
        return min(filter(None, map(kernel.mtu, links)), default=_DEFAULT_MTU)


def _ipv6(host: str) -> str:
    with suppress(OSError, UnicodeError):
        address = str(socket.getaddrinfo(host, None, socket.AF_INET6, socket.SOCK_STREAM)[0][4][0])
        return "" if address.startswith("::") else address
    return ""


def _ipv4(host: str) -> str:
    """Resolve a name or address to IPv4. Return "" on failure, and for 127.x or 0.x."""
    with suppress(OSError, UnicodeError):
        found = socket.getaddrinfo(host, None, socket.AF_INET, socket.SOCK_STREAM)
        address = str(found[0][4][0])
        return "" if address.startswith(("127.", "0.")) else address
    return ""
