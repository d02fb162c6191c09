"""A value that can change while a role runs, such as its settings."""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from typing import Generic, TypeVar

T = TypeVar("T")
P = TypeVar("P")


class LiveValue(Generic[T]):
    def __init__(self, value: T) -> None:
        self.current = value
        self._listeners: list[Callable[[T], None]] = []
        self._changed = asyncio.Event()

    def set(self, value: T) -> None:
        if value == self.current:
            return
        self.current = value
        self._changed.set()
        self._changed = asyncio.Event()
        for listener in self._listeners:
            listener(value)

    def on_change(self, listener: Callable[[T], None]) -> None:
        self._listeners.append(listener)

    def select(self, part: Callable[[T], P]) -> "LiveValue[P]":
        """Return a `LiveValue` of `part(value)`, which changes only when that result changes."""
        selected = LiveValue(part(self.current))
        self.on_change(lambda value: selected.set(part(value)))
        return selected

    async def wait_for_change(self, known: T, timeout_s: float | None = None) -> bool:
        """Wait until the value differs from `known`. Return False after the timeout."""
        with suppress(TimeoutError):
            async with asyncio.timeout(timeout_s):
                while self.current == known:
                    await self._changed.wait()
        return self.current != known
