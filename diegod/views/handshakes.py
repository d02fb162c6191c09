"""Waits until the cells and routers report no missing WireGuard handshake."""

import asyncio
from typing import TYPE_CHECKING

from diegod.models.cluster.alarms import alarm_text
from diegod.models.network.encryption import NO_HANDSHAKE, UNENCRYPTED
from diegod.world import Clock

if TYPE_CHECKING:
    from diegod.client import Client

_POLL_S = 1.0
#: A role that has just started, or that has a new leader, reports its alarms within this time.
_REPORT_S = 8.0
#: WireGuard retries every 5 s, so a handshake that takes longer needs an operator.
_WAIT_S_MAX = 45.0


async def await_handshakes(client: "Client", clock: Clock, wait_s: float) -> list[str]:
    """Return a line for each role that still sends plain text, with the fix."""
    start = clock.monotonic()
    while True:
        alarms = (await client.status()).bbs.known_alarms
        missing = [alarm_text(each) for each in alarms if each.kind in (NO_HANDSHAKE, UNENCRYPTED)]
        limit_s = max(_REPORT_S, min(wait_s, _WAIT_S_MAX)) if missing else _REPORT_S
        if clock.monotonic() - start >= limit_s:
            return missing
        await asyncio.sleep(_POLL_S)
