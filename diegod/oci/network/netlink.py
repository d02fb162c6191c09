"""Manages interfaces, addresses and routes with rtnetlink(7) messages over plain sockets.

The messages are packed here, and a test compares them with pyroute2's (decision 0028). The calls
block, but the kernel replies immediately; they run in a short-lived thread.
"""

import os
import socket
import struct
from collections.abc import Iterator
from contextlib import suppress
from ipaddress import IPv4Network
from typing import NamedTuple

_NEWLINK, _DELLINK, _NEWADDR, _GETADDR, _NEWROUTE, _GETROUTE = 16, 17, 20, 22, 24, 26
_GETLINK, _DELADDR, _NEWNEIGH = 18, 21, 28
_REQUEST, _ACK, _DUMP, _REPLACE, _EXCL, _CREATE = 0x1, 0x4, 0x300, 0x100, 0x200, 0x400
_ERROR, _DONE = 2, 3
_UP, _LOOPBACK = 1, 8
_MAIN_TABLE, _LOCAL_TABLE, _STATIC_ROUTE, _UNICAST_ROUTE = 254, 255, 4, 1

_HEADER = struct.Struct("=IHHII")  # length, type, flags, sequence, port
_ATTRIBUTE = struct.Struct("=HH")  # length, type
_LINK = struct.Struct("=4xiII")  # index, flags, which flags change
_ADDRESS = struct.Struct("=BB2xI")  # family, prefix length, index
_ROUTE = struct.Struct("=BB2xBBxB4x")  # family, prefix length, table, protocol, type
_NEIGHBOUR = struct.Struct("=B3xiH2x")  # family, index, state
_NUMBER = struct.Struct("=I")

NETFILTER = 12  # the netlink protocol
_NEW_GENERATION, _GET_GENERATION = 10 << 8 | 15, 10 << 8 | 16  # in NFNL_SUBSYS_NFTABLES
_GENERATION = struct.Struct("!24xI")  # the first attribute, NFTA_GEN_ID

# Types of attributes, named as in the kernel's headers.
_IFLA_ADDRESS, _IFLA_IFNAME, _IFLA_MTU, _IFLA_MASTER = 1, 3, 4, 10
_IFLA_LINKINFO, _IFLA_NET_NS_FD, _IFLA_PARENT_DEV_NAME = 18, 28, 56
_IFLA_INFO_KIND, _IFLA_INFO_DATA, _IFLA_INFO_SLAVE_KIND, _IFLA_INFO_SLAVE_DATA = 1, 2, 4, 5
_VETH_INFO_PEER, _IFLA_BRPORT_MODE = 1, 4
_IFA_ADDRESS, _IFA_LOCAL, _IFA_FLAGS, _IFA_F_NODAD = 1, 2, 8, 2
_NDA_DST, _NDA_LLADDR, _NUD_PERMANENT = 1, 2, 0x80
_RTA_DST, _RTA_OIF, _RTA_GATEWAY, _RTA_PREFSRC = 1, 4, 5, 7


class NetlinkRequest(NamedTuple):
    kind: int
    flags: int
    body: bytes

    def packed(self, more_flags: int = 0) -> bytes:
        flags = _REQUEST | self.flags | more_flags
        return _HEADER.pack(_HEADER.size + len(self.body), self.kind, flags, 0, 0) + self.body


class Link(NamedTuple):
    name: str
    is_device: bool  # a network card, real or emulated; not loopback, a bridge, a veth or a tunnel
    is_bridge: bool
    is_up: bool
    link_index: int


class LinkAddress(NamedTuple):
    link_index: int
    ip: str
    prefix_length: int


def has_link(name: str) -> bool:
    """Return whether the interface exists in the calling thread's network namespace.

    /sys/class/net shows the namespace that it was mounted in, which is a different one under
    `nsenter --net`. `if_nametoindex` runs modprobe for each name that it does not find.
    """
    with Netlink() as kernel:
        return kernel.mtu(name) > 0


def nftables_generation() -> object:
    """Return a value that changes with each change of the rules in this network namespace."""
    request = NetlinkRequest(_GET_GENERATION, 0, bytes(4)).packed()
    with suppress(OSError), socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, NETFILTER) as kernel:
        kernel.send(request)
        reply = kernel.recv(_GENERATION.size)
        if len(reply) == _GENERATION.size and _HEADER.unpack_from(reply)[1] == _NEW_GENERATION:
            return _GENERATION.unpack(reply)
    return object()


def up(index: int) -> NetlinkRequest:
    return NetlinkRequest(_NEWLINK, 0, _LINK.pack(index, _UP, _UP))


def bridge(name: str, mac: str) -> NetlinkRequest:
    kind = _attribute(_IFLA_LINKINFO, _text(_IFLA_INFO_KIND, "bridge"))
    return NetlinkRequest(_NEWLINK, _CREATE | _EXCL, _link(name, _UP) + _mac(mac) + kind)


def veth(
    name: str, bridge_index: int, netns: int, inner_name: str, inner_mac: str, mtu: int
) -> NetlinkRequest:
    """Return a request for a veth pair from the bridge to the namespace descriptor `netns`."""
    size = _number(_IFLA_MTU, mtu)
    inner = _link(inner_name) + _mac(inner_mac) + _number(_IFLA_NET_NS_FD, netns) + size
    peer = _attribute(_IFLA_INFO_DATA, _attribute(_VETH_INFO_PEER, inner))
    kind = _attribute(_IFLA_LINKINFO, _text(_IFLA_INFO_KIND, "veth") + peer)
    return NetlinkRequest(_NEWLINK, _CREATE | _EXCL, plug(name, bridge_index).body + size + kind)


def plug(name: str, bridge_index: int) -> NetlinkRequest:
    """Return a request that attaches an interface to a bridge."""
    return NetlinkRequest(_NEWLINK, 0, _link(name, _UP) + _number(_IFLA_MASTER, bridge_index))


def hairpin(name: str) -> NetlinkRequest:
    """Return a request that lets a bridge send packets back out of their incoming port.

    If br_netfilter is loaded, as it is by Docker, a container's packets to its own mapped port take
    that path. sysfs is avoided because the kernel spins on its lock there.
    """
    data = _attribute(_IFLA_INFO_SLAVE_DATA, _attribute(_IFLA_BRPORT_MODE, b"\1"))
    kind = _attribute(_IFLA_LINKINFO, _text(_IFLA_INFO_SLAVE_KIND, "bridge") + data)
    return NetlinkRequest(_NEWLINK, 0, _link(name) + kind)


def address(index: int, ip: str, prefix_length: int) -> NetlinkRequest:
    head = _ADDRESS.pack(_family(ip), prefix_length, index)
    body = head + _ip(_IFA_LOCAL, ip) + _ip(_IFA_ADDRESS, ip)
    if ":" in ip:  # duplicate address detection would delay its use by a second
        body += _number(_IFA_FLAGS, _IFA_F_NODAD)
    return NetlinkRequest(_NEWADDR, _CREATE | _EXCL, body)


def default_route(gateway: str) -> NetlinkRequest:
    head = _ROUTE.pack(_family(gateway), 0, _MAIN_TABLE, _STATIC_ROUTE, _UNICAST_ROUTE)
    return NetlinkRequest(_NEWROUTE, _CREATE | _EXCL, head + _ip(_RTA_GATEWAY, gateway))


def permanent_neighbour(index: int, ip: str, mac: str) -> NetlinkRequest:
    head = _NEIGHBOUR.pack(_family(ip), index, _NUD_PERMANENT)
    body = head + _ip(_NDA_DST, ip) + _mac(mac, _NDA_LLADDR)
    return NetlinkRequest(_NEWNEIGH, _CREATE | _REPLACE, body)


def local_table_route(target: str, gateway: str, source: str) -> NetlinkRequest:
    """Return a request for a host route that takes precedence over the route for 127.0.0.0/8."""
    head = _ROUTE.pack(socket.AF_INET, 32, _LOCAL_TABLE, _STATIC_ROUTE, _UNICAST_ROUTE)
    body = head + _ip(_RTA_DST, target) + _ip(_RTA_GATEWAY, gateway) + _ip(_RTA_PREFSRC, source)
    return NetlinkRequest(_NEWROUTE, _CREATE | _REPLACE, body)


def delete_address(index: int, ip: str, prefix_length: int) -> NetlinkRequest:
    return NetlinkRequest(_DELADDR, 0, address(index, ip, prefix_length).body)


def set_mtu(name: str, mtu: int) -> NetlinkRequest:
    return NetlinkRequest(_NEWLINK, 0, _link(name) + _number(_IFLA_MTU, mtu))


def delete_link(index: int) -> NetlinkRequest:
    return NetlinkRequest(_DELLINK, 0, _LINK.pack(index, 0, 0))


class Netlink:
    """An rtnetlink socket in the network namespace of the thread that creates it."""

    def __init__(self) -> None:
        self._socket = socket.socket(
            socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_CLOEXEC, socket.NETLINK_ROUTE
        )
        self._socket.bind((0, 0))

    def __enter__(self) -> "Netlink":
        return self

    def __exit__(self, *_: object) -> None:
        self._socket.close()

    def do(self, *requests: NetlinkRequest) -> None:
        """Send the requests in one batch. Raise OSError for the first that the kernel rejects."""
        self._socket.send(b"".join(request.packed(_ACK) for request in requests))
        answered = 0
        error: OSError | None = None
        # even after an error, or the next call would read these replies
        while answered < len(requests):
            for kind, body in self._receive():
                if kind == _ERROR:
                    answered += 1
                    error = error or _parse_error(body)
        if error is not None:
            raise error

    def links(self) -> list[Link]:
        found = []
        for body in self._dump(_GETLINK, _LINK.pack(0, 0, 0)):
            index, flags, _ = _LINK.unpack_from(body)
            fields = _attributes(body, _LINK)
            # Virtual links have a kind. Linux reports the parent device from 5.14 on.
            kind = dict(parts(fields.get(_IFLA_LINKINFO, b""), _ATTRIBUTE)).get(_IFLA_INFO_KIND)
            is_device = _IFLA_PARENT_DEV_NAME in fields or not (kind or flags & _LOOPBACK)
            name = os.fsdecode(fields[_IFLA_IFNAME].rstrip(b"\0"))
            found.append(Link(name, is_device, kind == b"bridge\0", bool(flags & _UP), index))
        return found

    def mtu(self, name: str) -> int:
        """Return the interface's MTU, or 0 if it does not exist."""
        self._socket.send(NetlinkRequest(_GETLINK, 0, _link(name)).packed())
        for kind, body in self._receive():
            if kind == _NEWLINK:
                return int(_NUMBER.unpack(_attributes(body, _LINK)[_IFLA_MTU])[0])
        return 0

    def routes(self) -> list[IPv4Network]:
        """Return the destinations of the non-default IPv4 unicast routes in all tables."""
        found = []
        for body in self._dump(_GETROUTE, _ROUTE.pack(socket.AF_INET, 0, 0, 0, 0)):
            _, prefix_length, _, _, kind = _ROUTE.unpack_from(body)
            if prefix_length and kind == _UNICAST_ROUTE:
                target = _attributes(body, _ROUTE)[_RTA_DST]
                found.append(IPv4Network((target, prefix_length), strict=False))
        return found

    def outgoing_link(self, address: str) -> str:
        """Return the outgoing interface for this address, or "" if there is no route."""
        bits = 128 if ":" in address else 32
        query = _ROUTE.pack(_family(address), bits, 0, 0, 0) + _ip(_RTA_DST, address)
        self._socket.send(NetlinkRequest(_GETROUTE, 0, query).packed())
        for kind, body in self._receive():
            if kind == _NEWROUTE:
                return socket.if_indextoname(*_NUMBER.unpack(_attributes(body, _ROUTE)[_RTA_OIF]))
        return ""

    def link_with(self, address: str) -> str:
        """Return the interface that has this address, or "" if there is none."""
        indexes = [
            each.link_index for each in self.addresses(_family(address)) if each.ip == address
        ]
        return socket.if_indextoname(indexes[-1]) if indexes else ""

    def addresses(self, family: int = socket.AF_INET) -> list[LinkAddress]:
        """Return the addresses of all interfaces."""
        kind = _IFA_LOCAL if family == socket.AF_INET else _IFA_ADDRESS
        found = []
        for body in self._dump(_GETADDR, _ADDRESS.pack(family, 0, 0)):
            listed, prefix_length, index = _ADDRESS.unpack_from(body)
            # A kernel without IPv6 lists the other families instead.
            if listed == family and (local := _attributes(body, _ADDRESS).get(kind)):
                found.append(LinkAddress(index, socket.inet_ntop(family, local), prefix_length))
        return found

    def _dump(self, what: int, query: bytes) -> Iterator[bytes]:
        self._socket.send(NetlinkRequest(what, _DUMP, query).packed())
        while True:
            for kind, body in self._receive():
                if kind == _ERROR and (error := _parse_error(body)):
                    raise error
                if kind in (_DONE, _ERROR):
                    return
                yield body

    def _receive(self) -> Iterator[tuple[int, bytes]]:
        return parts(self._socket.recv(65536), _HEADER)


def parts(data: bytes, head: struct.Struct) -> Iterator[tuple[int, bytes]]:
    """Yield the type and body of each message in a datagram, or of each attribute in a message."""
    at = 0
    while at + head.size <= len(data):
        length, kind, *_ = head.unpack_from(data, at)
        if length < head.size:
            return
        yield kind, data[at + head.size : at + length]
        at += (length + 3) & ~3


def _attributes(body: bytes, head: struct.Struct) -> dict[int, bytes]:
    return dict(parts(body[head.size :], _ATTRIBUTE))


def _parse_error(body: bytes) -> OSError | None:
    """Convert an error message to an OSError. Return None for error 0, which means success."""
    (number,) = struct.unpack_from("=i", body)
    return OSError(-number, os.strerror(-number)) if number else None


def _link(name: str, flags: int = 0) -> bytes:
    return _LINK.pack(0, flags, flags) + _text(_IFLA_IFNAME, name)


def _attribute(kind: int, value: bytes) -> bytes:
    return _ATTRIBUTE.pack(_ATTRIBUTE.size + len(value), kind) + value + bytes(-len(value) % 4)


def _text(kind: int, value: str) -> bytes:
    return _attribute(kind, value.encode() + b"\0")


def _number(kind: int, value: int) -> bytes:
    return _attribute(kind, _NUMBER.pack(value))


def _ip(kind: int, value: str) -> bytes:
    return _attribute(kind, socket.inet_pton(_family(value), value))


def _family(ip: str) -> int:
    return socket.AF_INET6 if ":" in ip else socket.AF_INET


def _mac(value: str, kind: int = _IFLA_ADDRESS) -> bytes:
    return _attribute(kind, bytes.fromhex(value.replace(":", "")))
