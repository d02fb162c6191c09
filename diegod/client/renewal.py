"""Cancels a block of code when its lock or its lease is lost."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager

from diegod.models.errors import DomainError


@asynccontextmanager
async def cancelled_on_loss(renew: Callable[[], Awaitable[DomainError]]) -> AsyncIterator[None]:
    """Run `renew` during the block. If it returns an error, cancel the block and raise that."""
    scope = asyncio.timeout(None)

    async def await_loss() -> DomainError:
        error = await renew()
        scope.reschedule(0)
        return error

    try:
        async with scope:
            renewal = asyncio.create_task(await_loss())
            try:
                yield
            finally:
                renewal.cancel()
    except TimeoutError:
        if not scope.expired():
            raise
        raise renewal.result() from None
