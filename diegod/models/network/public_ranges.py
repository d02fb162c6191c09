"""Lists the public addresses, as the destinations of an egress rule. Pure."""

from collections.abc import Iterable
from contextlib import suppress
from ipaddress import ip_network

_ALL = {4: "0.0.0.0/0", 6: "2000::/3"}
#: The cluster's virtual IPs are in the last one.
NOT_INTERNET = (
    *("0.0.0.0/8", "10.0.0.0/8", "100.64.0.0/10", "127.0.0.0/8", "169.254.0.0/16"),
    *("172.16.0.0/12", "192.168.0.0/16", "198.18.0.0/15", "224.0.0.0/3"),
)


def public_ranges(excluded: Iterable[str] = ()) -> list[str]:
    """Return the internet's address ranges, without the networks in `excluded`."""
    networks = []
    for text in (*NOT_INTERNET, *excluded):
        with suppress(ValueError):  # a machine can be known by its name
            networks.append(ip_network(text, strict=False))
    ranges = []
    for version, text in _ALL.items():
        whole = ip_network(text)
        address, first, last = type(whole.network_address), int(whole[0]), int(whole[-1])
        holes = sorted(
            (int(each[0]), int(each[-1])) for each in networks if each.version == version
        )
        for low, high in (*holes, (last + 1, last)):
            if first < low and first <= last:
                ranges.append(f"{address(first)}-{address(min(low - 1, last))}")
            first = max(first, high + 1)
    return ranges
