"""Reads the cluster's free capacity, and checks that a server or a task fits."""

from collections.abc import Sequence

from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.raftbbs.controllers.databases.actions import Steps, call, pages
from diegod.raftbbs.controllers.databases.work import DatabaseWork
from diegod.rpc.methods.cluster import CellApi
from diegod.rpc.methods.workloads import DomainApi, LrpApi, TaskApi
from diegod.specs import capacity
from diegod.specs.databases.engine import ManagedEngine
from diegod.v1.cell_pb2 import CellStatus, ListCellsRequest
from diegod.v1.definition_pb2 import TaskDefinition
from diegod.v1.domain_pb2 import ListDomainsRequest
from diegod.v1.lrp_pb2 import ListInstancesRequest, ListLrpsRequest
from diegod.v1.record_pb2 import Cell, Resources, Task
from diegod.v1.task_pb2 import ListTasksRequest

#: A server with 1 GB offers less than this.
_SMALL_CELL_MB = 1024


def database_cells(cell_id: str = "") -> Steps[list[CellStatus]]:
    """Return the cells that can run a database, or only the named one."""
    replies = yield from pages(CellApi.LIST, ListCellsRequest())
    cells = capacity.image_cells(cell for each in replies for cell in each.cells)
    return [each for each in cells if cell_id in ("", each.cell.cell_id)]


def listed_tasks(request: ListTasksRequest) -> Steps[list[Task]]:
    request.without_elements = True
    return [task for each in (yield from pages(TaskApi.LIST, request)) for task in each.tasks]


def capacity_for(
    cells: Sequence[CellStatus], task: TaskDefinition
) -> Steps[tuple[Cell, Resources]]:
    use = capacity.ClusterUse()
    if not capacity.has_room(cells, task):
        replies = yield from pages(LrpApi.LIST_INSTANCES, ListInstancesRequest())
        tasks = yield from listed_tasks(ListTasksRequest(state=Task.RUNNING))
        use = capacity.ClusterUse([row for each in replies for row in each.actual_lrps], tasks)
    return capacity.capacity_for(cells, task, use)


def quota_mb(domain: str) -> Steps[int]:
    reply = yield from call(DomainApi.LIST, ListDomainsRequest())
    quotas = (each.quota for each in reply.domains if each.domain.domain == domain)
    return next(quotas, reply.default_quota).memory_mb


def free_quota_mb(domain: str) -> Steps[int | None]:
    """Return None if the domain has no quota."""
    if not (total_mb := (yield from quota_mb(domain))):
        return None
    replies = yield from pages(LrpApi.LIST, ListLrpsRequest(domain=domain))
    tasks = yield from listed_tasks(ListTasksRequest(domain=domain, state=Task.RUNNING))
    return capacity.quota_left_mb(total_mb, (x for y in replies for x in y.desired_lrps), tasks)


def fit_task(
    task: TaskDefinition, name: str, cell_id: str = "", limit_mb_min: int = 128
) -> Steps[None]:
    if cells := [
        x for x in (yield from database_cells(cell_id)) if capacity.accepts_workloads(x.cell)
    ]:
        free, free_mb = (
            (yield from capacity_for(cells, task)),
            (yield from free_quota_mb(task.domain)),
        )
        capacity.lower_reservations(task, name, free, free_mb, limit_mb_min)


def server_memory_mb(
    work: DatabaseWork, engine: ManagedEngine, given_mb: int, cell_id: str, reserved_mb: int = 0
) -> Steps[int]:
    """Return `given_mb` or the default. Raises DeployError if it does not fit.

    `reserved_mb` is the memory that the server has now.
    """
    cells = yield from database_cells(cell_id)
    is_small = all(each.cell.capacity.memory_mb < _SMALL_CELL_MB for each in cells)
    memory_mb = given_mb or engine.memory_mb // (2 if is_small else 1)
    if memory_mb < engine.memory_mb_min:
        why = f"{engine.title} needs at least {engine.memory_mb_min} MB of memory. Raise -m"
        raise DeployError(Reason.INVALID_REQUEST, why)
    if memory_mb > reserved_mb and (free_mb := (yield from free_quota_mb(work.domain))) is not None:
        capacity.require_quota(work.domain, "the database", memory_mb, free_mb + reserved_mb)
    if available := [each for each in cells if capacity.accepts_workloads(each.cell)]:
        cell, free = yield from capacity_for(available, TaskDefinition(memory_mb=memory_mb))
        if memory_mb > free.memory_mb + reserved_mb:
            raise DeployError(
                Reason.NOT_PLACED,
                f"the database needs {memory_mb} MB of memory (-m), but cell {cell.cell_id} has "
                f"{free.memory_mb + reserved_mb} MB for it. {capacity.FREE_CAPACITY}",
            )
    return memory_mb
