"""Services: the virtual IP addresses of LRPs, and the DNS names that resolve to them.

Each service has a block of addresses in 240.0.0.0/5, a reserved network that is almost never used.
The first address of the block belongs to the service, and the following addresses belong to its
instances. `raftbbs.core.lrps.virtual_addresses` allocates the blocks, and the cells proxy the
connections.
"""

import hashlib
import re
from collections.abc import Iterator
from functools import lru_cache
from ipaddress import IPv4Address, IPv4Network

NETWORK = IPv4Network("240.0.0.0/5")
BLOCKS = 2**16
_BLOCK_ADDRESSES = NETWORK.num_addresses // BLOCKS
#: Instances with a higher index have no address of their own.
INSTANCE_INDEX_MAX = _BLOCK_ADDRESSES - 2

ZONE = "internal"
_LABEL_BYTES_MAX = 63


def block_addresses(process_guid: str) -> Iterator[str]:
    """Yield every possible virtual IP of a service, in order of preference.

    A hash of the process guid selects the first address.
    """
    digest = hashlib.blake2b(process_guid.encode(), digest_size=2).digest()
    first = int.from_bytes(digest, "big")
    for step in range(BLOCKS):
        yield str(NETWORK[(first + step) % BLOCKS * _BLOCK_ADDRESSES])


def service_address(address: IPv4Address) -> str:
    """Return the virtual IP of the service whose block contains this address."""
    return str(address - int(address) % _BLOCK_ADDRESSES)


def instance_address(virtual_address: str, index: int) -> str:
    """Return the virtual IP of one instance of a service, or "" if its index is too high."""
    if index > INSTANCE_INDEX_MAX:
        return ""
    return str(IPv4Address(_address_as_int(virtual_address) + index + 1))


@lru_cache(maxsize=16)
def _address_as_int(virtual_address: str) -> int:
    """Parse an address. The result is cached, because callers repeat it for each instance."""
    return int(IPv4Address(virtual_address))


def names(process_guid: str, domain: str) -> list[str]:
    """Return an LRP's DNS names in lower case, without the suffix `.internal`.

    Return [] if the guid is too long for a DNS label.
    """
    labels = [process_guid.lower(), *domain.lower().split(".")]
    if len(process_guid) > _LABEL_BYTES_MAX:
        return []
    short = labels[0]
    is_long_possible = all(0 < len(label) <= _LABEL_BYTES_MAX for label in labels)
    return [short, ".".join(labels)] if is_long_possible else [short]


def automatic_names(process_guid: str, name: str, domain: str) -> list[str]:
    """Return the host names that a router gives an LRP, without the router's DNS suffix."""
    from_name = names(name, domain)[1:] if name else []
    return list(dict.fromkeys([*names(process_guid, domain), *from_name]))


def variable_name(process_guid: str) -> str:
    """Return the name of the environment variable by which containers find a service.

    Only containers in the service's domain receive the variable.
    """
    return f"DIEGOD_SERVICE_{variable_part(process_guid)}"


def variable_part(name: str) -> str:
    return re.sub(r"[^A-Z0-9]", "_", name.upper())
