"""Validates floating addresses, and distinguishes them from a machine's own addresses."""

from collections.abc import Mapping
from ipaddress import ip_address

#: The label of a floating IPv4 address. IPv6 addresses have no labels.
FLOATING_LABEL = "diegod-floating"
#: The packet mark of a container's traffic to the router of its own machine.
ROUTER_MARK = 0x0D1E0001


def parse_floating_address(text: str) -> str:
    """Return the address in its canonical form. Raises ValueError, without quoting the text."""
    try:
        address = ip_address(text)
    except ValueError:
        hint = "omit the prefix length" if "/" in text else "use one such as 10.0.0.100"
        raise ValueError(f"is not an IP address: {hint}") from None
    is_special = (
        address.is_loopback
        or address.is_multicast
        or address.is_unspecified
        or address.is_link_local
        or address.is_reserved
        or getattr(address, "ipv4_mapped", None)
    )
    if is_special or "%" in text:
        raise ValueError("is a special address: use an unused address of the routers' network")
    return str(address)


def is_floating(entry: Mapping[str, object]) -> bool:
    """Return whether an `addr_info` item in the output of `ip -j address` is a floating address."""
    if entry.get("family") == "inet6":
        return bool(
            entry.get("prefixlen") == 128 and entry.get("deprecated") and entry.get("nodad")
        )
    return entry.get("label") == FLOATING_LABEL
