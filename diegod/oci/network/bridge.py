"""Manages the cell's bridge and its subnet. The functions in this module block."""

import json
import socket
from collections.abc import Sequence
from contextlib import suppress
from ipaddress import IPv4Network
from pathlib import Path

from diegod.models.network.container_ipv6 import ipv6_of
from diegod.oci.names import BRIDGE_PREFIX, Names
from diegod.oci.network import addresses, netlink
from diegod.oci.network.addresses import Subnet
from diegod.world.atomic_files import write_atomically

_CONF4, _CONF6 = Path("/proc/sys/net/ipv4/conf"), Path("/proc/sys/net/ipv6/conf")


def load_subnet(file: Path) -> IPv4Network | None:
    """Return the subnet that an earlier agent stored in `file`, or None."""
    try:
        return IPv4Network(json.loads(file.read_text())["subnet"])
    except (FileNotFoundError, json.JSONDecodeError, KeyError, ValueError):
        return None


def save_subnet(file: Path, subnet: IPv4Network) -> None:
    write_atomically(file, json.dumps({"subnet": str(subnet)}))


def free_subnet(names: Names, servers: Sequence[str]) -> IPv4Network:
    """Return a subnet that overlaps none of the host's routes and DNS servers.

    The servers are passed separately because they are often behind the default route, which does
    not reveal their network.
    """
    with netlink.Netlink() as kernel:
        routes = kernel.routes()
    server_networks = [network for server in servers if (network := addresses.host_network(server))]
    return addresses.choose(names.short, [*routes, *server_networks]).network


def ensure(names: Names, subnet: Subnet) -> None:
    """Create the bridge if it is missing, and configure it.

    `route_localnet` makes the containers' mapped ports reachable at 127.0.0.1.
    """
    with netlink.Netlink() as kernel:
        with suppress(FileExistsError):
            kernel.do(netlink.bridge(names.bridge, names.bridge_mac))
        index = socket.if_nametoindex(names.bridge)
        wanted = netlink.LinkAddress(index, subnet.gateway, subnet.prefix_length)
        for each in kernel.addresses():
            if each.link_index == index and each != wanted:  # an address in the previous subnet
                with suppress(OSError):  # the kernel removes secondary addresses with the primary
                    kernel.do(netlink.delete_address(*each))
        with suppress(FileExistsError):
            kernel.do(netlink.address(*wanted))
    (_CONF4 / names.bridge / "route_localnet").write_text("1")
    if subnet.has_ipv6:
        _set_ipv6_address(names, subnet, index)
        return
    with suppress(FileNotFoundError):  # a kernel without IPv6
        (_CONF6 / names.bridge / "disable_ipv6").write_text("1")


def _set_ipv6_address(names: Names, subnet: Subnet, index: int) -> None:
    for setting in ("accept_ra", "disable_ipv6"):
        (_CONF6 / names.bridge / setting).write_text("0")
    wanted = netlink.LinkAddress(index, ipv6_of(subnet.gateway), subnet.ipv6_prefix_length)
    with netlink.Netlink() as kernel:
        for each in kernel.addresses(socket.AF_INET6):
            if each.link_index == index and each != wanted:
                kernel.do(netlink.delete_address(*each))
        with suppress(FileExistsError):
            kernel.do(netlink.address(*wanted))


def is_intact(names: Names, subnet: Subnet) -> bool:
    """Return whether the bridge exists and has its addresses."""
    if not exists(names.short):
        return False
    with netlink.Netlink() as kernel:
        if subnet.has_ipv6 and not kernel.link_with(ipv6_of(subnet.gateway)):
            return False
        return subnet.network in kernel.routes()


def attach_veths(names: Names) -> None:
    """Attach the containers' existing veths to a bridge that was recreated."""
    with netlink.Netlink() as kernel:
        index = socket.if_nametoindex(names.bridge)
        for name in links(names):
            if name != names.bridge:
                kernel.do(netlink.plug(name, index), netlink.hairpin(name))


def exists(short: str) -> bool:
    """Return whether the cell with this short ID has a bridge on this host."""
    return netlink.has_link(f"{BRIDGE_PREFIX}{short}")


def links(names: Names) -> list[str]:
    """Return the names of this cell's bridge and veths, with the bridge first."""
    ours = (names.bridge, names.veth_prefix)
    return sorted(name for _, name in socket.if_nameindex() if name.startswith(ours))


def remove_links(names: Names) -> None:
    _remove(links(names))


def remove_veths(names: Names) -> None:
    _remove([name for name in links(names) if name != names.bridge])


def remove_veth(names: Names, slot: int) -> None:
    _remove([names.veth(slot)])


def _remove(link_names: Sequence[str]) -> None:
    with netlink.Netlink() as kernel:
        for name in link_names:
            with suppress(OSError):  # the kernel already removed it with its namespace
                kernel.do(netlink.delete_link(socket.if_nametoindex(name)))
