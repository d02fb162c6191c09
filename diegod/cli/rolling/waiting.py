"""Waits until the cluster has been healthy for a while."""

import asyncio
from collections.abc import Awaitable, Callable

from diegod.cli.rolling.rules import UpgradeObstacle
from diegod.models.errors import DomainError

_POLL_S = 1.0


async def wait_until_stable(
    check: Callable[[], Awaitable[list[UpgradeObstacle]]],
    report: Callable[[UpgradeObstacle], None],
    *,
    stable_s: float,
    wait_s: float,
    quiet_s: float = 0,
) -> list[UpgradeObstacle]:
    """Return [] after `stable_s` without an obstacle, or the obstacles found after `wait_s`.

    Obstacles are reported only after both `stable_s` and `quiet_s`.
    """
    now = asyncio.get_running_loop().time
    started = stable_since = now()
    reported: set[str] = set()
    while True:
        try:
            found = await check()
        except DomainError as error:
            found = [UpgradeObstacle("no_answer", f"the cluster does not respond: {error.message}")]
        if found:
            stable_since = now()
            if stable_since - started >= wait_s:
                return found
            if found[0].kind not in reported and stable_since - started >= max(stable_s, quiet_s):
                reported.add(found[0].kind)
                report(found[0])
        elif now() - stable_since >= stable_s:
            return []
        await asyncio.sleep(_POLL_S)
