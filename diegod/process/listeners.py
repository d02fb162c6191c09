"""Lists TCP sockets with sock_diag. Linux only.

Reading /proc/net/tcp scans the whole connection table, which takes 10 ms even when it is empty.
There is no result on other systems, or if the kernel lacks sock_diag.
"""

import socket
import struct
from collections.abc import Iterator

_SOCK_DIAG, _BY_FAMILY = 4, 20  # NETLINK_SOCK_DIAG and its request SOCK_DIAG_BY_FAMILY
_REQUEST_DUMP = 0x301
_ERROR, _DONE = 2, 3
LISTENING = 1 << 10  # TCP_LISTEN, as a bit in the mask of states
_HEADER = struct.Struct("=IHHII")  # length, type, flags, sequence, port
_REQUEST = struct.Struct("=BBBxI48x")  # family, protocol, extensions, states, any socket
_REPLY = struct.Struct("=BBBB")  # family, state, timer, retransmissions; then ports, big-endian
_PORT = struct.Struct(">H")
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


def open_sock_diag() -> socket.socket:
    """Open a sock_diag socket, which stays in this thread's network namespace. Raises OSError."""
    if not hasattr(socket, "AF_NETLINK"):
        raise OSError("this system has no netlink")
    return socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _SOCK_DIAG)


def dump(kernel: socket.socket, states: int, extensions: int = 0) -> Iterator[bytes]:
    """Yield a `struct inet_diag_msg` with its attributes for each socket. Raises OSError."""
    kernel.settimeout(_TIMEOUT_S)
    for family in (socket.AF_INET, socket.AF_INET6):
        request = _REQUEST.pack(family, socket.IPPROTO_TCP, extensions, states)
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
