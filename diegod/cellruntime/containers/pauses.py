"""Tracks the containers that a backup has paused, so that a pause fails no health check."""

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Collection, Iterator
from contextlib import contextmanager


class ContainerPauses:
    def __init__(self) -> None:
        self._resumed: dict[str, asyncio.Event] = {}
        self._counts: Counter[str] = Counter()

    @contextmanager
    def paused(self, handles: Collection[str]) -> Iterator[None]:
        resumed = asyncio.Event()
        self._resumed.update(dict.fromkeys(handles, resumed))
        self._counts.update(list(handles))
        try:
            yield
        finally:
            for handle in handles:
                del self._resumed[handle]
            resumed.set()

    async def wait(self, handle: str) -> None:
        """Return when the container is not paused."""
        while resumed := self._resumed.get(handle):
            await resumed.wait()

    async def check(self, handle: str, probe: Callable[[], Awaitable[str]]) -> str:
        """Return the problem that `probe` finds. Repeat a failed probe that overlapped a pause."""
        while True:
            await self.wait(handle)
            count = self._counts[handle]
            problem = await probe()
            if not problem or self._counts[handle] == count:
                return problem

    def forget(self, handle: str) -> None:
        self._counts.pop(handle, None)
