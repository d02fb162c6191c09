"""Decides which IP addresses a request may go to. The checks apply to resolved addresses.

Users choose the URLs in their definitions, so a role must not give them access to networks that
they cannot reach. Link-local addresses, where clouds serve machine credentials, are always denied.
Other private addresses depend on the kind of request.
"""

from collections.abc import Iterable
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address

from diegod.models.network.container_ipv6 import NAT64

Address = IPv4Address | IPv6Address
Network = IPv4Network | IPv6Network

#: IPv6 addresses of cloud metadata services, which also listen on 169.254.169.254.
_METADATA = (IPv6Address("fd00:ec2::254"),)


def refusal(address_text: str, *, redirected: bool) -> str:
    """Return why the address is denied, or "". Private addresses are denied after a redirect."""
    address = _innermost(ip_address(address_text.partition("%")[0]))
    if redirected and not address.is_global:
        told = f"{address_text} is a private address, and redirects to those are not followed"
        return _never(address, address_text) or told
    return _never(address, address_text)


def refusal_inside(address_text: str, allowed: Iterable[Network], hint: str) -> str:
    """Return why the address is denied, or "". A private address must be in `allowed`."""
    address = _innermost(ip_address(address_text.partition("%")[0]))
    is_allowed = address.is_global or any(address in network for network in allowed)
    told = "" if is_allowed else f"{address_text} is a private address ({hint})"
    return _never(address, address_text) or told


def _never(address: Address, text: str) -> str:
    if address.is_link_local or address in _METADATA:
        return f"{text} is link-local"
    if address.is_unspecified or address.is_multicast:
        return f"{text} is a wildcard or multicast address"
    return ""


def _innermost(address: Address) -> Address:
    """Return the IPv4 address that an IPv6 address embeds, or the address itself."""
    if isinstance(address, IPv4Address):
        return address
    if address in NAT64:
        return IPv4Address(int(address) & 0xFFFFFFFF)
    teredo = address.teredo[1] if address.teredo else None
    inner = address.ipv4_mapped or address.sixtofour or teredo or _compatible(address)
    return inner or address


def _compatible(address: IPv6Address) -> IPv4Address | None:
    """Unwrap the deprecated form ::a.b.c.d. :: and ::1 are real IPv6 addresses."""
    number = int(address)
    return IPv4Address(number) if 1 < number <= 0xFFFFFFFF else None
