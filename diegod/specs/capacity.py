"""Fits a task to the cells, and rejects a workload that would wait for capacity forever. Pure.

Without a suitable cell, nothing is rejected here: the brain reports that reason.
"""

import re
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from diegod.models.cluster.quotas import use_of
from diegod.models.definitions.actions import disk_mb, memory_mb
from diegod.models.definitions.resource_limits import Definition
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.git.branches import TASK_PREFIX
from diegod.v1.cell_pb2 import CellStatus
from diegod.v1.definition_pb2 import TaskDefinition
from diegod.v1.record_pb2 import ActualLrp, Cell, DesiredLrp, Resources, Task

#: The smallest reservation of memory or disk space that a fitted task gets.
_RESERVED_MB_MIN = 16
FREE_CAPACITY = "Stop another workload or lower its -m, or add a cell. See diegod cell ls"


def image_cells(cells: Iterable[CellStatus], tags: Sequence[str] = ()) -> list[CellStatus]:
    """Return the cells that run images, and require no other placement tags than these."""
    return [
        each
        for each in cells
        if "docker" in each.cell.rootfs_providers and {*each.cell.placement_tags} <= {*tags}
    ]


def accepts_workloads(cell: Cell) -> bool:
    is_closed = cell.cordoned or cell.HasField("drain") or cell.unhealthy_reason
    return cell.state == Cell.PRESENT and not (is_closed or cell.short_of_disk)


def require_large_cell(
    cells: Sequence[CellStatus], name: str, work: Definition, memory_flag: str, disk_flag: str
) -> None:
    """Raise DeployError if even an empty cell could not run it."""
    for noun, needed_mb, sizes, flag in (
        ("memory", memory_mb(work), [each.cell.capacity.memory_mb for each in cells], memory_flag),
        ("disk space", disk_mb(work), [each.cell.capacity.disk_mb for each in cells], disk_flag),
    ):
        if sizes and needed_mb > max(sizes):
            raise DeployError(
                Reason.NOT_PLACED,
                f"{name} cannot be placed: it needs {needed_mb} MB of {noun}, but the largest cell "
                f"has {max(sizes)} MB. Lower {flag}, or add a larger cell",
            )


class ClusterUse(NamedTuple):
    """What the workloads have reserved. Only a full cluster needs this, which is slow to read."""

    instances: Sequence[ActualLrp] = ()
    tasks: Sequence[Task] = ()  # the running ones


def has_room(cells: Iterable[CellStatus], task: TaskDefinition) -> bool:
    """Whether the task fits now. If it does, the `ClusterUse` can be empty."""
    return any(_share(_minus(each.cell.capacity, each.used), task) >= 1 for each in cells)


def capacity_for(
    cells: Sequence[CellStatus], task: TaskDefinition, use: ClusterUse
) -> tuple[Cell, Resources]:
    """Return the cell that comes closest to the task's size, and its free capacity.

    Other tasks and the extra instances of updates finish, so their reservations count as free.
    """
    free = {each.cell.cell_id: _minus(each.cell.capacity, each.used) for each in cells}
    if not has_room(cells, task):
        free = {each.cell.cell_id: each.cell.capacity for each in cells}
        rows = (x for x in use.instances if x.state in (x.CLAIMED, x.RUNNING))
        lasting = (each for each in rows if each.cell_id in free and not each.stopping)
        for row in {(x.process_guid, x.index): x for x in lasting}.values():
            free[row.cell_id] = _minus(free[row.cell_id], row.needs.resources)
        for each in (x for x in _git_deployments(use.tasks) if x.cell_id in free):
            free[each.cell_id] = _minus(free[each.cell_id], each.needs.resources)
    best = max(cells, key=lambda each: _share(free[each.cell.cell_id], task)).cell
    return best, free[best.cell_id]


def lower_reservations(
    task: TaskDefinition,
    name: str,
    capacity: tuple[Cell, Resources],
    quota_mb: int | None,
    limit_mb_min: int,
) -> None:
    """Lower the reservations to what is free. Raises DeployError if the cells are full.

    The memory limit remains, except in a domain with a quota, where it equals the reservation.
    `quota_mb` is the free part of that quota, and must be at least `limit_mb_min`.
    """
    cell, free = capacity
    for noun, free_mb in (("memory", free.memory_mb), ("disk space", free.disk_mb)):
        if free_mb < _RESERVED_MB_MIN:
            why = f"LRPs have reserved the {noun} of cell {cell.cell_id}"
            raise DeployError(Reason.NOT_PLACED, f"{name} cannot be placed: {why}. {FREE_CAPACITY}")
    if task.disk_mb > free.disk_mb:
        task.disk_mb = free.disk_mb * 3 // 4
    if quota_mb is not None:
        require_quota(task.domain, name, min(task.memory_mb, limit_mb_min), quota_mb)
        task.memory_mb = min(task.memory_mb, free.memory_mb, quota_mb)
    elif task.memory_mb > free.memory_mb:
        task.container.memory_limit_mb = task.memory_mb
        # With just over half, two such tasks run in turn, and an instance can still start.
        task.memory_mb = free.memory_mb // 2 + 1


def quota_left_mb(quota_mb: int, lrps: Iterable[DesiredLrp], tasks: Iterable[Task]) -> int:
    """Return the memory that a domain's LRPs and running tasks leave of its quota."""
    quota_mb -= sum(each.needs.resources.memory_mb for each in _git_deployments(tasks))
    return max(0, quota_mb - sum(use_of(each).memory_mb for each in lrps))


def _git_deployments(tasks: Iterable[Task]) -> list[Task]:
    """They wait for a build, so a build must not wait for their capacity."""
    return [each for each in tasks if re.fullmatch(f"{TASK_PREFIX}[0-9a-f]+", each.task_guid)]


def require_quota(domain: str, name: str, needed_mb: int, free_mb: int) -> None:
    if needed_mb > free_mb:
        raise DeployError(
            Reason.NOT_PLACED,
            f"{name} needs {needed_mb} MB of memory, but the quota of domain {domain} leaves "
            f"{free_mb} MB. Stop another workload or lower its -m, or let an admin raise the quota",
        )


def _share(free: Resources, task: TaskDefinition) -> float:
    return min(free.memory_mb / max(1, task.memory_mb), free.disk_mb / max(1, task.disk_mb))


def _minus(total: Resources, used: Resources) -> Resources:
    return Resources(
        memory_mb=max(0, total.memory_mb - used.memory_mb),
        disk_mb=max(0, total.disk_mb - used.disk_mb),
    )
