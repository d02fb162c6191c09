"""The dashboard's side of `diegod.deploy`: it passes the text of each event to a page."""

from collections.abc import Callable
from contextlib import AbstractAsyncContextManager, nullcontext
from datetime import UTC
from typing import TYPE_CHECKING

from diegod.dashboard.log_lines import printable
from diegod.deploy.caller import Caller
from diegod.deploy.events import BuildOutput, DeployEvent, InternalStep, WorkloadStatus
from diegod.world import Clock

if TYPE_CHECKING:
    from diegod.client import Client

_BUSY_TIMEOUT_S = 60.0
_Show = Callable[[str], None]


class PageCaller(Caller):
    def __init__(
        self, client: "Client", clock: Clock, show: _Show, show_output: _Show | None = None
    ) -> None:
        """The page converts the times in a text to its own zone, except in a program's output."""
        self.clock, self.environ, self.time_zone = clock, {}, UTC
        self._client, self._show, self._show_output = client, show, show_output or show
        self._statuses: dict[str, str] = {}

    def report(self, event: DeployEvent) -> None:
        if isinstance(event, WorkloadStatus):
            if self._statuses.get(event.name) == event.text:
                return
            self._statuses[event.name] = event.text
        if event.text.strip() and not isinstance(event, InternalStep):
            show = self._show_output if isinstance(event, BuildOutput) else self._show
            show(printable(event.text).strip("\n"))

    def client(self) -> AbstractAsyncContextManager["Client"]:
        return nullcontext(self._client)

    def patient(self, client: "Client") -> "Client":
        return client.with_timeout(_BUSY_TIMEOUT_S)
