"""The interface of the program that runs a deployment. The CLI and the SDK implement it."""

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractAsyncContextManager, contextmanager
from typing import TYPE_CHECKING

from diegod.deploy.events import DeployEvent, DeployWarning, UploadProgress
from diegod.models.quantities import amount
from diegod.world import Clock

if TYPE_CHECKING:
    from diegod.client import Client


class Caller(ABC):
    """Provides the connection, the clock and the variables, and receives the events."""

    clock: Clock
    environ: Mapping[str, str]

    @abstractmethod
    def report(self, event: DeployEvent) -> None:
        """Receive an event, on the thread of the event loop."""

    @abstractmethod
    def client(self) -> AbstractAsyncContextManager["Client"]:
        """Connect. Operations call this only after they have found their files valid."""

    @abstractmethod
    def patient(self, client: "Client") -> "Client":
        """Return a client for later calls: the cluster has answered once, but may be busy."""

    def note(self, text: str) -> None:
        self.report(DeployEvent(text))

    def warn(self, text: str) -> None:
        self.report(DeployWarning(text))

    @contextmanager
    def uploading(self, name: str) -> Iterator[Callable[[int, int], None]]:
        """Yield a function that reports the bytes sent so far, and their total."""

        def report(sent: int, total: int) -> None:
            self.report(UploadProgress(f"{name}: {amount(sent)} of {amount(total)}", sent, total))

        try:
            yield report
        finally:
            self.report(UploadProgress("", is_over=True))
