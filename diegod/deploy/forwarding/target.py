"""Chooses the container for forwarded connections, also after a replacement."""

from typing import TYPE_CHECKING

from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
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

    def label(self, container: Task | ActualLrp) -> str:
        return self._name if isinstance(container, Task) else f"{self._name}/{container.index}"

    async def current(self) -> Task | ActualLrp:
        """Return the container to use. It stays the same while no better instance exists.

        Raises NoInstanceError, or DomainError, such as when the task has finished.
        """
        if isinstance(self._of, Task):
            task = await self._client.tasks.get(self._of.task_guid)
            if task.state != Task.RUNNING:
                raise DeployError(
                    Reason.RESOURCE_NOT_FOUND, f"task {self._name} is no longer running"
                )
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

    def _rank(self, row: ActualLrp) -> tuple[bool, bool, int, bool, int]:
        is_leaving = row.presence != ActualLrp.ORDINARY or row.stopping
        is_chosen = row.instance_guid == self._chosen_guid
        return is_leaving, not row.routable, -row.ready_revision, not is_chosen, row.index
