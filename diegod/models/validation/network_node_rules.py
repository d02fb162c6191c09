"""Validates a cell's `NetworkNode` record. Other cells pass its values to `nft` and `ip`."""

import re
from collections.abc import Iterator, Sequence
from ipaddress import IPv4Address, ip_address, ip_network

from diegod.models.errors import Problem
from diegod.models.network.container_ranges import PREFIX_LENGTHS, container_network_problem
from diegod.v1.record_pb2 import ContainerSubnet, NetworkNode

SUBNETS_MAX = 8
HOST_ADDRESSES_MAX = 256
HOST_NETWORKS_MAX = 1024
_REASON_CHARS_MAX = 1024
_PORT_MAX = 65_535
_PORT_FIELDS = ("first_host_port", "last_host_port", "cell_port", "vxlan_port")

_HOST = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.-]{0,252}")
_NAME = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.:/-]{0,127}")
_INTERFACE = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.-]{0,14}")


def node_problems(node: NetworkNode) -> Iterator[Problem]:
    if not (_HOST.fullmatch(node.host) or _is_address(node.host)):
        yield Problem("host", "must be an IP address or a host name")
    if not _NAME.fullmatch(node.machine_id):
        yield Problem("machine_id", "must be 1 to 128 letters, digits or _.:/-")
    if node.mesh not in NetworkNode.Mesh.values():
        yield Problem("mesh", "is not a known mode")
    if len(node.cannot_isolate) > _REASON_CHARS_MAX or not node.cannot_isolate.isprintable():
        yield Problem("cannot_isolate", f"must be one line of up to {_REASON_CHARS_MAX} characters")
    for field in _PORT_FIELDS:
        if getattr(node, field) > _PORT_MAX:
            yield Problem(field, f"must be at most {_PORT_MAX}")
    if node.first_host_port > node.last_host_port:
        yield Problem("first_host_port", "must not be greater than last_host_port")
    yield from _host_problems(node)
    if len(node.subnets) > SUBNETS_MAX:
        yield Problem("subnets", f"has more than {SUBNETS_MAX} entries")
        return
    if len({each.backend for each in node.subnets}) < len(node.subnets):
        yield Problem("subnets", "has two entries for one backend")
    for number, subnet in enumerate(node.subnets):
        yield from _subnet_problems(f"subnets[{number}]", subnet)


def is_ipv4_address(text: str) -> bool:
    try:
        return str(IPv4Address(text)) == text
    except ValueError:
        return False


def address_problems(path: str, addresses: Sequence[str]) -> Iterator[Problem]:
    """Validate a machine's addresses, which cells write into their firewall rules."""
    if len(addresses) > HOST_ADDRESSES_MAX:
        yield Problem(path, f"has more than {HOST_ADDRESSES_MAX} entries")
    elif not all(map(_is_address, addresses)):
        yield Problem(path, "must contain only IP addresses")


def _host_problems(node: NetworkNode) -> Iterator[Problem]:
    yield from address_problems("host_addresses", node.host_addresses)
    if len(node.host_networks) > HOST_NETWORKS_MAX:
        yield Problem("host_networks", f"has more than {HOST_NETWORKS_MAX} entries")
    elif not all(map(_is_network, node.host_networks)):
        yield Problem("host_networks", "must contain only networks, such as 192.168.1.0/24")


def _subnet_problems(path: str, subnet: ContainerSubnet) -> Iterator[Problem]:
    if not _NAME.fullmatch(subnet.backend):
        yield Problem(f"{path}.backend", "must be the name of a backend")
    if not _INTERFACE.fullmatch(subnet.bridge):
        yield Problem(f"{path}.bridge", "must be the name of a network interface")
    if problem := container_network_problem(subnet.subnet):
        yield Problem(f"{path}.subnet", problem)
    if not subnet.fixed and subnet.prefix_length not in PREFIX_LENGTHS:
        yield Problem(
            f"{path}.prefix_length", f"must be from {PREFIX_LENGTHS[0]} to {PREFIX_LENGTHS[-1]}"
        )


def _is_address(text: str) -> bool:
    """Return whether the text is an IP address without an IPv6 scope.

    A scope is rejected because any text can follow its "%".
    """
    try:
        ip_address(text)
    except ValueError:
        return False
    return "%" not in text


def _is_network(text: str) -> bool:
    try:
        return "%" not in text and str(ip_network(text)) == text
    except ValueError:
        return False
