"""The IPv4 networks from which containers can get their addresses.

The settings code imports this module.
"""

from ipaddress import IPv4Network

DEFAULT_CONTAINER_RANGES = ("10.48.0.0/12", "172.24.0.0/13", "198.18.0.0/15")
PREFIX_LENGTHS = range(8, 31)
#: "This network", loopback, link-local, multicast and reserved, which includes the virtual IPs.
_SPECIAL = tuple(map(IPv4Network, ("0.0.0.0/8", "127.0.0.0/8", "169.254.0.0/16", "224.0.0.0/3")))
_EXPECTED = "must be an IPv4 network without host bits, such as 10.48.0.0/16"


def container_network_problem(text: str) -> str:
    """Return why containers cannot have the addresses of this network, or "" if they can."""
    try:
        network = IPv4Network(text)
    except ValueError:
        return _EXPECTED
    if str(network) != text:
        return _EXPECTED
    if network.prefixlen not in PREFIX_LENGTHS:
        return f"must have a prefix length from {PREFIX_LENGTHS[0]} to {PREFIX_LENGTHS[-1]}"
    special = next((each for each in _SPECIAL if each.overlaps(network)), None)
    return f"overlaps the reserved network {special}" if special else ""
