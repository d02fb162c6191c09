"""Joins and splits HOST:PORT. An IPv6 address has brackets only when it is joined with a port."""

import re
from collections.abc import Iterable, Mapping
from ipaddress import IPv6Address

_HOST_PORT = re.compile(r"(?:\[([^\[\]]+)\]|([^\[\]:]+)):([0-9]{1,5})")


def join_host_port(host: str, port: int) -> str:
    """Return `10.0.0.1:80` or `[fd00::1]:80`, the form that URLs, gRPC and HAProxy accept."""
    host = _without_brackets(host)
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def split_host_port(address: str) -> tuple[str, int]:
    """Return the host, without brackets, and the port. Raises ValueError."""
    match = _HOST_PORT.fullmatch(address)
    if match is None:
        raise ValueError(f"{address!a} is not HOST:PORT or [IPV6]:PORT")
    return match[1] or match[2], int(match[3])


def host_of(address: str) -> str:
    """Return the host of HOST[:PORT], without brackets."""
    try:
        return split_host_port(address)[0]
    except ValueError:
        return _without_brackets(address)


def canonical_host(host: str) -> str:
    """Return an IPv6 address as the kernel prints it, so that it can be compared as text."""
    try:
        return str(IPv6Address(_without_brackets(host)))
    except ValueError:
        return host


def _without_brackets(host: str) -> str:
    return host[1:-1] if host.startswith("[") and host.endswith("]") else host


def translated(addresses: Iterable[str], hosts: Mapping[str, str]) -> list[str]:
    """Return the addresses, with each host replaced if it is a key of `hosts`."""
    return [join_host_port(hosts.get(h, h), port) for h, port in map(split_host_port, addresses)]
