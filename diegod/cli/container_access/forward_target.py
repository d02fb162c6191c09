"""Chooses the container for the connections of `diegod port-forward`, also after a replacement."""

from typing import TYPE_CHECKING

from diegod.cli.container_access.container import find_workload
from diegod.cli.terminal.errors import NOT_FOUND, CliError
from diegod.models.network.workload_names import name_of
from diegod.v1.record_pb2 import ActualLrp, Task

if TYPE_CHECKING:
    from diegod.client import Client


class NoInstanceError(Exception):
    """No instance is running now, but one may start."""


class ForwardTarget:
    """A task, one index of an LRP, or any instance of an LRP."""

    def __init__(self, client: "Client", name: str, of: Task | str, index: int | None) -> None:
        """`of` is the task, or the LRP's guid."""
        self._client = client
        self._name = name
        self._of = of
        self._index = index
        self._chosen_guid = ""

    @classmethod
    async def find(cls, client: "Client", ref: str) -> "ForwardTarget":
        """Raises CliError."""
        subject = await find_workload(client, ref, "diegod port-forward")
        if subject.task is not None:
            return cls(client, name_of(subject.task), subject.task, None)
        assert subject.lrp is not None
        lrp = subject.lrp.desired_lrp
        return cls(client, name_of(lrp), lrp.process_guid, subject.index)

    def label(self, container: Task | ActualLrp) -> str:
        return self._name if isinstance(container, Task) else f"{self._name}/{container.index}"

    async def current(self) -> Task | ActualLrp:
        """The same instance for as long as it is among the best.

        Raises NoInstanceError, CliError if the task has finished, or DomainError.
        """
        if isinstance(self._of, Task):
            task = await self._client.tasks.get(self._of.task_guid)
            if task.state != Task.RUNNING:
                raise CliError(f"task {self._name} is no longer running", NOT_FOUND)
            return task
        running = [
            row
            for row in (await self._client.lrps.get(self._of)).instances
            if row.state == ActualLrp.RUNNING and self._index in (None, row.index)
        ]
        if not running:
            what = self._name if self._index is None else f"{self._name}/{self._index}"
            raise NoInstanceError(f"{what} is not running. See diegod lrp ps {self._name}")
        chosen = min(running, key=self._rank)
        self._chosen_guid = chosen.instance_guid
        return chosen

    def _rank(self, row: ActualLrp) -> tuple[bool, bool, bool, int]:
        is_leaving = row.presence != ActualLrp.ORDINARY or row.stopping
        return is_leaving, not row.routable, row.instance_guid != self._chosen_guid, row.index
