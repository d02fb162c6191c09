"""The interface of the program that runs a deployment. The CLI and the SDK implement it."""

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractAsyncContextManager, contextmanager
from datetime import tzinfo
from typing import TYPE_CHECKING

from diegod.deploy.events import (
    DeployEvent,
    DeployWarning,
    InternalStep,
    UploadProgress,
    WorkloadStatus,
)
from diegod.models.deploy_errors import DeployError
from diegod.models.quantities import amount
from diegod.world import Clock

if TYPE_CHECKING:
    from diegod.client import Client


class Caller(ABC):
    """Provides the connection, the clock and the variables, and receives the events."""

    clock: Clock
    environ: Mapping[str, str]
    time_zone: tzinfo | None = None  # the user's. None: that of this process

    @property
    def cli(self) -> str:
        """The start of a suggested command: `diegod`, with the option that selects the cluster."""
        return "diegod"

    def shown_command(self, command: str) -> str:
        """Return an app's command for a message. It can contain a password."""
        return command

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

    def step(self, text: str, name: str = "") -> None:
        self.report(InternalStep(text, name))

    def status(self, name: str, state: str, *, label: str = "", is_over: bool = False) -> None:
        """Report a workload's status.

        `state` continues a sentence that starts with the label, or else with the name.
        """
        self.report(WorkloadStatus(f"{label or name} {state}", name, is_over))

    @contextmanager
    def awaiting(self, name: str, label: str = "") -> Iterator[None]:
        """End the workload's progress if the block fails or is interrupted."""
        try:
            yield
        except DeployError:
            self.report(WorkloadStatus(f"{label or name} has failed", name, True, has_failed=True))
            raise
        except BaseException:
            self.report(WorkloadStatus("", name, is_over=True))
            raise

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
