"""Detects and repairs damage to container networking by other software while the cell runs.

Typical causes are `nft flush ruleset` (which `systemctl reload nftables` runs), a sysctl file, and
a network manager that removes unknown interfaces. The kernel reports firewall changes; everything
else is polled.
"""

import asyncio
import socket
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import contextmanager, suppress

from diegod.contracts.backend import BackendError
from diegod.oci.network.netlink import NETFILTER

_NFTABLES_EVENTS = 1 << (7 - 1)  # the multicast group NFNLGRP_NFTABLES
_POLL_INTERVAL_S = 10.0
#: A reload consists of many changes, so wait for it to finish.
_SETTLE_S = 0.5

#: Repairs one resource if necessary. Returns a message for the user, or "" if nothing was wrong.
Restore = Callable[[], Awaitable[str]]


async def guard(table: str, restores: Sequence[Restore], report: Callable[[str], None]) -> None:
    """Run all repairs after each change of this nftables table, and periodically."""
    with _filter_events() as events:
        while True:
            await _next_change(events, table)
            for restore in restores:
                try:
                    found = await restore()
                except (BackendError, OSError) as error:
                    found = f"cannot restore container networking: {error}"
                if found:
                    report(found)


async def _next_change(events: socket.socket | None, table: str) -> None:
    """Wait until the table changes, or the next poll is due.

    Other tables change with each container and service, and a check runs nft twice.
    """
    if events is None:
        await asyncio.sleep(_POLL_INTERVAL_S)
        return
    name = table.encode() + b"\0"  # each event has its table's name as an attribute
    has_changed = False
    with suppress(TimeoutError):
        async with asyncio.timeout(_POLL_INTERVAL_S):
            while not has_changed:
                try:
                    has_changed = name in await asyncio.get_running_loop().sock_recv(events, 65536)
                except OSError:  # ENOBUFS: the events overflowed the socket's buffer
                    has_changed = True
                await asyncio.sleep(_SETTLE_S)
                has_changed |= _drain(events, name)


def _drain(events: socket.socket, name: bytes) -> bool:
    """Read all waiting events. Return whether one has this name, or some were lost."""
    is_named = False
    while True:
        try:
            is_named |= name in events.recv(65536)
        except BlockingIOError:
            return is_named
        except OSError:
            is_named = True


@contextmanager
def _filter_events() -> Iterator[socket.socket | None]:
    """Yield a socket that is readable when nftables changes, or None if the kernel lacks it."""
    try:
        events = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, NETFILTER)
    except OSError:
        yield None
        return
    with events:
        events.setblocking(False)
        events.bind((0, _NFTABLES_EVENTS))
        yield events
