"""Chooses an unused subnet, and derives each slot's address within it.

A slot is a small number that determines a container's IP address, MAC address and interface name,
so only that number has to be stored. This module does no I/O.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Network

from diegod.contracts.backend import BackendError
from diegod.models.network.container_ipv6 import CONTAINER_RANGE_6

_POOLS = (IPv4Network("10.0.0.0/8"), IPv4Network("172.16.0.0/12"))
_PREFIX_LENGTH = 23
_FIRST_SLOT = 2  # 0 is the network address, 1 is the bridge


@dataclass(frozen=True)
class Subnet:
    network: IPv4Network
    has_ipv6: bool = False

    @property
    def gateway(self) -> str:
        """The bridge's address."""
        return str(self.network[1])

    @property
    def prefix_length(self) -> int:
        return self.network.prefixlen

    @property
    def ipv6_prefix_length(self) -> int:
        return CONTAINER_RANGE_6.prefixlen + self.prefix_length

    @property
    def slots(self) -> range:
        # the last address is for broadcasts
        return range(_FIRST_SLOT, self.network.num_addresses - 1)

    def address(self, slot: int) -> str:
        return str(self.network[slot])

    def mac(self, slot: int) -> str:
        """Return the slot's MAC address, which is derived from its IP address.

        ARP caches therefore stay valid when another container reuses the IP address.
        """
        return "02:64:" + ":".join(f"{part:02x}" for part in self.network[slot].packed)


def choose(short: str, taken: Sequence[IPv4Network]) -> Subnet:
    """Return a /23 subnet that overlaps none of the given networks.

    The search starts at an offset that depends on the cell's short ID, so two cells that search at
    the same time are unlikely to choose the same subnet.
    """
    networks = sum(_count(pool) for pool in _POOLS)
    first = int(short, 16) % networks
    for step in range(networks):
        network = _nth((first + step) % networks)
        if not any(network.overlaps(other) for other in taken):
            return Subnet(network)
    raise BackendError(
        "no free /23 subnet in 10.0.0.0/8 or 172.16.0.0/12: this host's routes cover both"
        " ranges. Set subnet under [backends.NAME]"
    )


def host_network(address: str) -> IPv4Network | None:
    """Return the address as a /32 network, or None if it is not an IPv4 address."""
    try:
        return IPv4Network(IPv4Address(address))
    except ValueError:
        return None


def _count(pool: IPv4Network) -> int:
    return 1 << (_PREFIX_LENGTH - pool.prefixlen)


def _nth(number: int) -> IPv4Network:
    for pool in _POOLS:
        if number < _count(pool):
            start = int(pool.network_address) + (number << (32 - _PREFIX_LENGTH))
            return IPv4Network((start, _PREFIX_LENGTH))
        number -= _count(pool)
    raise IndexError(number)
