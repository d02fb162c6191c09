"""Which addresses a request may go to: those that a name was resolved to, never the name.

Whoever defines work chooses its URLs, so a role must not become their way into places that they
can't reach: the link-local ones, where clouds keep a machine's credentials, never; other inside
ones as the kind of request allows.
"""

from collections.abc import Iterable
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address

Address = IPv4Address | IPv6Address
Network = IPv4Network | IPv6Network

#: NAT64: the last four bytes are an IPv4 address.
NAT64 = IPv6Network("64:ff9b::/96")
#: Where a cloud answers that also answers at 169.254.169.254.
_METADATA = (IPv6Address("fd00:ec2::254"),)


def refusal(address_text: str, *, redirected: bool) -> str:
    """Of what may also go to inside addresses, if it was they that were named: why this one is not
    asked; empty: it may be."""
    address = _innermost(ip_address(address_text.partition("%")[0]))
    if redirected and not address.is_global:
        told = f"{address_text} is an inside address, to which no redirect may lead"
        return _never(address, address_text) or told
    return _never(address, address_text)


def refusal_inside(address_text: str, allowed: Iterable[Network], cure: str) -> str:
    """Of what may go to these inside networks alone, and to all that is outside."""
    address = _innermost(ip_address(address_text.partition("%")[0]))
    is_allowed = address.is_global or any(address in network for network in allowed)
    told = "" if is_allowed else f"{address_text} is an inside address ({cure})"
    return _never(address, address_text) or told


def _never(address: Address, text: str) -> str:
    if address.is_link_local or address in _METADATA:
        return f"{text} is link-local"
    if address.is_unspecified or address.is_multicast:
        return f"{text} is no machine's address"
    return ""


def _innermost(address: Address) -> Address:
    """An IPv4 address in the clothes of IPv6 is that IPv4 address."""
    if isinstance(address, IPv4Address):
        return address
    if address in NAT64:
        return IPv4Address(int(address) & 0xFFFFFFFF)
    teredo = address.teredo[1] if address.teredo else None
    inner = address.ipv4_mapped or address.sixtofour or teredo or _compatible(address)
    return inner or address


def _compatible(address: IPv6Address) -> IPv4Address | None:
    """::a.b.c.d, of old; :: and ::1 are IPv6 addresses of their own."""
    number = int(address)
    return IPv4Address(number) if 1 < number <= 0xFFFFFFFF else None
