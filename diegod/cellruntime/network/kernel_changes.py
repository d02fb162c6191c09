"""Counts the kernel's notifications about interfaces, addresses and routes.

The cell reads these with seven runs of `ip` and `bridge`, which it can omit if none has changed.
"""

import asyncio
import socket
import struct
from contextlib import suppress

#: RTNLGRP_LINK, NEIGH, IPV4_IFADDR, IPV4_ROUTE, IPV6_IFADDR, IPV6_ROUTE and IPV4_NETCONF.
_GROUPS = sum(1 << (group - 1) for group in (1, 3, 5, 7, 9, 11, 24))
_NEIGHBOUR_TYPES = (28, 29)  # RTM_NEWNEIGH and RTM_DELNEIGH, also for forwarding entries
_MESSAGE = struct.Struct("=4xH14xi")  # the type, and a neighbour's interface


class KernelChanges:
    def __init__(self, tunnel: str) -> None:
        """Only the neighbours of `tunnel` count. ARP changes those of other interfaces often."""
        self._tunnel = tunnel
        self._events: socket.socket | None = None
        self._count = 0

    async def keep_subscribed(self) -> None:
        with suppress(OSError), socket.socket(socket.AF_NETLINK, socket.SOCK_RAW) as events:
            events.setblocking(False)
            events.bind((0, _GROUPS))
            self._events, self._count = events, self._count + 1
            try:
                await asyncio.Event().wait()
            finally:
                self._events = None

    def count(self) -> int:
        """Return a number that differs from the previous one if anything may have changed."""
        tunnels = {index for index, name in socket.if_nameindex() if name == self._tunnel}
        try:
            while self._events is not None:
                kind, interface = _MESSAGE.unpack(self._events.recv(_MESSAGE.size))
                self._count += kind not in _NEIGHBOUR_TYPES or interface in tunnels
        except BlockingIOError:
            return self._count
        except (OSError, struct.error):  # ENOBUFS: notifications were lost
            pass
        self._count += 1
        return self._count
