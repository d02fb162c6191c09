"""Runs a long computation on the event loop without delaying lease renewals."""

import asyncio
from collections.abc import Iterable

_SLICE_S = 0.01


async def run_in_slices(steps: Iterable[object]) -> None:
    """Exhaust the iterable, and let other tasks run between its steps."""
    time = asyncio.get_running_loop().time
    until = time() + _SLICE_S
    for _ in steps:
        if time() >= until:
            await asyncio.sleep(0)
            until = time() + _SLICE_S
