"""Derives a container's IPv6 address from its IPv4 address, so that nothing has to allocate it."""

from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network

#: A unique local prefix. These addresses never leave their machine.
CONTAINER_RANGE_6 = IPv6Network("fd64:6965:676f::/96")
#: A NAT64 gateway forwards these to the IPv4 address in the last four bytes.
NAT64 = IPv6Network("64:ff9b::/96")


def ipv6_of(address: str) -> str:
    return str(CONTAINER_RANGE_6[int(IPv4Address(address))])


def ipv4_of(address: str) -> str:
    """Return a container's IPv4 address, given its IPv4 or IPv6 address."""
    return str(IPv4Address(IPv6Address(address).packed[-4:])) if ":" in address else address


def ipv6_subnet_of(subnet: str) -> str:
    return str(_embedded(CONTAINER_RANGE_6, IPv4Network(subnet)))


def nat64_of(network: IPv4Network) -> IPv6Network:
    return _embedded(NAT64, network)


def _embedded(prefix: IPv6Network, network: IPv4Network) -> IPv6Network:
    return IPv6Network((prefix[int(network[0])], prefix.prefixlen + network.prefixlen))
