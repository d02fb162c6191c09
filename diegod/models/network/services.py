"""Services: the virtual IP addresses of LRPs, and the DNS names that resolve to them.

Each service has a block in 240.0.0.0/5, a reserved network that is almost never used. The block's
first address is the service's, and the following ones are its instances'. Pure. Does not belong
here: allocating blocks (`raftbbs.core.lrps.virtual_addresses`), and proxying connections.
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
    """Yield every possible virtual IP of a service in order of preference, starting at its hash."""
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
    """Parse an address. Cached, because callers request all instances of one service in a row."""
    return int(IPv4Address(virtual_address))


def names(process_guid: str, domain: str) -> list[str]:
    """Return an LRP's DNS names in lower case, without the zone. An overlong guid has none."""
    labels = [process_guid.lower(), *domain.lower().split(".")]
    if len(process_guid) > _LABEL_BYTES_MAX:
        return []
    short = labels[0]
    is_long_possible = all(0 < len(label) <= _LABEL_BYTES_MAX for label in labels)
    return [short, ".".join(labels)] if is_long_possible else [short]


def automatic_names(process_guid: str, name: str, domain: str) -> list[str]:
    """Return the host names that a router gives an LRP, without the router's own domain."""
    from_name = names(name, domain)[1:] if name else []
    return list(dict.fromkeys([*names(process_guid, domain), *from_name]))


def variable_name(process_guid: str) -> str:
    """Return the environment variable by which containers of its domain find a service."""
    return f"DIEGOD_SERVICE_{variable_part(process_guid)}"


def variable_part(name: str) -> str:
    return re.sub(r"[^A-Z0-9]", "_", name.upper())
