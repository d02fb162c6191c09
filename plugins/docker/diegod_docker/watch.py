"""Watches dockerd's events, and wakes the callers that are waiting for a container.

Events can be lost when dockerd restarts or a connection breaks, so their content is never trusted.
Each event, and each new connection, only triggers a fresh inspection.
"""

import asyncio
import json
from contextlib import suppress

from diegod.contracts.backend import BackendError

from diegod_docker.engine import DockerEngine, DockerNoResponseError
from diegod_docker.names import HANDLE, DockerNames

_PAUSE_S = 0.2
_WANTED = ["die", "destroy"]


class Watch:
    def __init__(self, engine: DockerEngine, names: DockerNames) -> None:
        self._engine = engine
        self._names = names
        self._waited_for: dict[str, asyncio.Event] = {}
        self._task: asyncio.Task[None] | None = None
        #: How often the connection to dockerd has been lost.
        self.disconnects = 0

    def start(self) -> None:
        self._task = asyncio.create_task(self._watch())

    async def close(self) -> None:
        if self._task is not None:
            self._task.cancel()
            await asyncio.wait([self._task])

    def next_change(self, handle: str) -> asyncio.Event:
        """Return an event that is set when a container may have changed.

        Get the event before inspecting the container, so that no change is missed.
        """
        return self._waited_for.setdefault(handle, asyncio.Event())

    async def _watch(self) -> None:
        params = self._names.filters(type=["container"], event=_WANTED)
        while True:
            with suppress(BackendError, DockerNoResponseError, TimeoutError):
                async with self._engine.request(
                    "GET", "/events", params, timeout_s=None
                ) as response:
                    self._notify(*self._waited_for)
                    async for line in response.content:
                        attributes = json.loads(line)["Actor"]["Attributes"]
                        self._notify(attributes.get(HANDLE, ""))
            self.disconnects += 1
            self._notify(*self._waited_for)
            await asyncio.sleep(_PAUSE_S)

    def _notify(self, *handles: str) -> None:
        for handle in handles:
            if event := self._waited_for.pop(handle, None):
                event.set()
