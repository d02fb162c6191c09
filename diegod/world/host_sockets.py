"""Finds out which addresses and ports of this host are free, by binding them briefly."""

import errno
import socket
from collections.abc import Iterable


def first_in_use(host_ip: str, ports: Iterable[int], *, udp: bool) -> int | None:
    """Return a port that a process has bound. `host_ip` is "" for all IPv4 addresses."""
    return next((p for p in ports if _bind_error(host_ip, p, udp=udp) == errno.EADDRINUSE), None)


def is_own_address(host_ip: str) -> bool:
    return not _bind_error(host_ip, 0, udp=False)


def has_interface(name: str) -> bool:
    try:
        return socket.if_nametoindex(name) > 0
    except OSError:
        return False


def _bind_error(host_ip: str, port: int, *, udp: bool) -> int:
    family = socket.AF_INET6 if ":" in host_ip else socket.AF_INET
    try:
        with socket.socket(family, socket.SOCK_DGRAM if udp else socket.SOCK_STREAM) as probe:
            if not udp:  # ignore connections that are closing
                probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            probe.bind((host_ip, port))
    except OSError as error:
        return error.errno or errno.EINVAL
    return 0
