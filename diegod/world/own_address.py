"""Checks whether this machine still has an IP address. It sends no packet and resolves no name."""

import socket
from ipaddress import ip_address

from diegod.world.host_sockets import is_own_address

_ANY_PORT = 9


def has_host(host: str) -> bool:
    """Return False for a DNS name, which may resolve differently on other machines."""
    return host == "localhost" or (_family(host) is not None and is_own_address(host))


def replacement_of(host: str) -> str:
    """Return this machine's address on the route to an IP address that it does not have, or ""."""
    family = _family(host)
    if family is None or is_own_address(host):
        return ""
    try:
        with socket.socket(family, socket.SOCK_DGRAM) as probe:
            probe.connect((host, _ANY_PORT))
            source = ip_address(probe.getsockname()[0])
    except OSError:
        return ""
    return "" if source.is_loopback or source.is_link_local else str(source)


def _family(host: str) -> socket.AddressFamily | None:
    try:
        return socket.AF_INET6 if ip_address(host).version == 6 else socket.AF_INET
    except ValueError:
        return None
