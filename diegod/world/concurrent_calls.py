"""Sends independent requests concurrently, so that they need one round trip together."""

import asyncio
from collections.abc import Awaitable
from typing import Any, Self, TypeVar

T = TypeVar("T")


class ConcurrentCalls:
    """An async context manager that cancels its unfinished calls on exit.

    Unlike in a `TaskGroup`, a call raises its error only where it is awaited. The order of the
    awaits therefore decides which error the user sees, as in sequential code.
    """

    def __init__(self) -> None:
        self._started: list[asyncio.Future[Any]] = []

    def start(self, call: Awaitable[T]) -> asyncio.Future[T]:
        self._started.append(future := asyncio.ensure_future(call))
        return future

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        for each in self._started:
            each.cancel()
        await asyncio.gather(*self._started, return_exceptions=True)
