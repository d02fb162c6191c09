"""Reads the cluster's free capacity, and fits a task to it."""

from collections.abc import Sequence
from typing import TYPE_CHECKING

from diegod.specs.capacity import (
    ClusterUse,
    accepts_workloads,
    capacity_for,
    has_room,
    lower_reservations,
    quota_left_mb,
)
from diegod.v1.cell_pb2 import CellStatus
from diegod.v1.definition_pb2 import TaskDefinition
from diegod.v1.record_pb2 import Cell, Resources, Task

if TYPE_CHECKING:
    from diegod.client import Client


async def free_capacity(
    client: "Client", cells: Sequence[CellStatus], task: TaskDefinition
) -> tuple[Cell, Resources]:
    """See `capacity_for`."""
    use = ClusterUse()
    if not has_room(cells, task):
        use = ClusterUse(await client.lrps.instances(), await _running_tasks(client))
    return capacity_for(cells, task, use)


async def fit_task(
    client: "Client",
    cells: Sequence[CellStatus],
    name: str,
    task: TaskDefinition,
    limit_mb_min: int = 128,
) -> None:
    """See `lower_reservations`."""
    if not (available := [each for each in cells if accepts_workloads(each.cell)]):
        return
    free_mb, domain = None, task.domain
    if quota_mb := (await client.domains.quota(domain)).memory_mb:
        lrps = await client.lrps.list(domain=domain)
        free_mb = quota_left_mb(quota_mb, lrps, await _running_tasks(client, domain))
    free = await free_capacity(client, available, task)
    lower_reservations(task, name, free, free_mb, limit_mb_min)


async def _running_tasks(client: "Client", domain: str = "") -> list[Task]:
    return await client.tasks.list(domain=domain, state=Task.RUNNING, without_elements=True)
