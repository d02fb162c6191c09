"""The SDK's side of a deployment: one shared client, and a callback for the events."""

import asyncio
import logging
import os
from collections.abc import Callable, Iterator
from contextlib import AbstractAsyncContextManager, contextmanager, nullcontext

from diegod.client import Client
from diegod.deploy.caller import Caller
from diegod.deploy.events import BuildOutput, DeployEvent, DeployWarning
from diegod.models.deploy_errors import DeployError
from diegod.world import SystemClock

OnEvent = Callable[[DeployEvent], None]

_BUILD_CHARS_MAX = 3000
_log = logging.getLogger("diegod.sdk")


class ProgramCaller(Caller):
    """The SDK's `Caller`. Without `on_event`, warnings go to the logger `diegod.sdk`."""

    def __init__(self, client: Client, on_event: OnEvent | None) -> None:
        self.clock, self.environ = SystemClock(), os.environ
        self.connected = client
        self.on_event = on_event
        self.forwards: set[asyncio.Task[None]] = set()  # they end with the connection
        self._build_output = ""

    def report(self, event: DeployEvent) -> None:
        if isinstance(event, BuildOutput):
            self._build_output = (self._build_output + event.text)[-_BUILD_CHARS_MAX:]
        if self.on_event is not None:
            self.on_event(event)
        elif isinstance(event, DeployWarning):
            _log.warning("%s", event.text)

    def client(self) -> AbstractAsyncContextManager[Client]:
        return nullcontext(self.connected)

    def patient(self, client: Client) -> Client:
        return client

    @contextmanager
    def deploying(self) -> Iterator["ProgramCaller"]:
        """Yield a caller for one deployment, whose error shows the end of the build's output."""
        caller = ProgramCaller(self.connected, self.on_event)
        try:
            yield caller
        except DeployError as error:
            if caller._build_output:
                error.add_note(f"The end of the build's output:\n{caller._build_output}")
            raise
