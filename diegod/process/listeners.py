"""Lists TCP sockets with sock_diag. Linux only.

Reading /proc/net/tcp scans the whole connection table, which takes 10 ms even when it is empty.
There is no result on other systems, or if the kernel lacks sock_diag.
"""

import socket
import struct
from collections.abc import Iterator
from contextlib import suppress
from ipaddress import IPv4Address, IPv6Address

_SOCK_DIAG, _BY_FAMILY = 4, 20  # NETLINK_SOCK_DIAG and its request SOCK_DIAG_BY_FAMILY
_REQUEST_DUMP = 0x301
_ERROR, _DONE = 2, 3
LISTENING = 1 << 10  # TCP_LISTEN, as a bit in the mask of states
_HEADER = struct.Struct("=IHHII")  # length, type, flags, sequence, port
_REQUEST = struct.Struct("=BBBxI2s46x")  # family, protocol, extensions, states, local port or 0
_REPLY = struct.Struct("=BBBB")  # family, state, timer, retransmissions; then ports, big-endian
_PORT = struct.Struct(">H")
_ESTABLISHED = 1 << 1
_PEER_AT, _ATTRIBUTES_AT = 24, 72  # in struct inet_diag_msg
_ATTRIBUTE = struct.Struct("=HH")  # length, type
_INET_DIAG_INFO, _TCP_INFO_BYTES = 2, 160
INFO_EXTENSION = 1 << _INET_DIAG_INFO - 1
_ROUND_TRIP = struct.Struct("=56xI8xI76xI")  # struct tcp_info: last_ack_recv, rtt and min_rtt
_RECENT_MS = 10_000
_TIMEOUT_S = 1.0
_READ_BYTES = 1 << 16


def listening_ports() -> frozenset[int] | None:
    """Return this host's listening ports, or None if the kernel does not report them."""
    try:
        with open_sock_diag() as kernel:
            found = dump(kernel, LISTENING)
            return frozenset(_PORT.unpack_from(each, _REPLY.size)[0] for each in found)
    except OSError:
        return None


def round_trips(port: int) -> dict[str, list[tuple[float, float]]]:
    """Return the recent and the shortest round-trip time of each active connection to a local port.

    The times are in seconds, by the peer's IP address. The peer's kernel acknowledges the packets,
    so busy processes do not affect them.
    """
    found: dict[str, list[tuple[float, float]]] = {}
    with suppress(OSError), open_sock_diag() as kernel:
        for each in dump(kernel, _ESTABLISHED, INFO_EXTENSION, port):
            acked_ms, recent_us, shortest_us = _ROUND_TRIP.unpack_from(tcp_info(each))
            if recent_us and acked_ms < _RECENT_MS:
                peer = str(unpack_address(each[0], each[_PEER_AT : _PEER_AT + 16]))
                found.setdefault(peer, []).append((recent_us / 1e6, shortest_us / 1e6))
    return found


def open_sock_diag() -> socket.socket:
    """Open a sock_diag socket, which stays in this thread's network namespace. Raises OSError."""
    if not hasattr(socket, "AF_NETLINK"):
        raise OSError("this system has no netlink")
    return socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _SOCK_DIAG)


def dump(kernel: socket.socket, states: int, extensions: int = 0, port: int = 0) -> Iterator[bytes]:
    """Yield a `struct inet_diag_msg` with its attributes for each socket. Raises OSError."""
    kernel.settimeout(_TIMEOUT_S)
    for family in (socket.AF_INET, socket.AF_INET6):
        request = _REQUEST.pack(family, socket.IPPROTO_TCP, extensions, states, _PORT.pack(port))
        size = _HEADER.size + len(request)
        kernel.send(_HEADER.pack(size, _BY_FAMILY, _REQUEST_DUMP, 0, 0) + request)
        yield from _read_replies(kernel)


def _read_replies(kernel: socket.socket) -> Iterator[bytes]:
    while True:
        messages, at = kernel.recv(_READ_BYTES), 0
        while at < len(messages):
            size, kind, *_ = _HEADER.unpack_from(messages, at)
            if kind == _DONE:
                return
            if kind == _ERROR:
                raise OSError("the kernel cannot list sockets")
            yield messages[at + _HEADER.size : at + size]
            at += size + -size % 4


def unpack_address(family: int, packed: bytes) -> IPv4Address | IPv6Address:
    if family == socket.AF_INET:
        return IPv4Address(packed[:4])
    address = IPv6Address(packed)
    return address.ipv4_mapped or address


def tcp_info(message: bytes) -> bytes:
    """Return the socket's TCP info, or zeros if it has none, as with an orphaned socket."""
    at = _ATTRIBUTES_AT
    while at + _ATTRIBUTE.size <= len(message):
        size, kind = _ATTRIBUTE.unpack_from(message, at)
        if kind == _INET_DIAG_INFO:
            return message[at + _ATTRIBUTE.size : at + size].ljust(_TCP_INFO_BYTES, b"\0")
        at += max(_ATTRIBUTE.size, size + -size % 4)
    return bytes(_TCP_INFO_BYTES)
