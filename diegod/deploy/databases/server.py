"""Chooses the size of a database's server, stores its LRP, and waits until it accepts queries."""

from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.deploy.checks.capacity import (
    FREE_CAPACITY,
    accepts_workloads,
    capacity_for,
    free_quota_mb,
    image_cells,
    require_quota,
)
from diegod.deploy.databases.records import StoredDatabase, find_database
from diegod.deploy.databases.trials import schedule_trial
from diegod.deploy.databases.valkey_repair import save_transactions
from diegod.deploy.documents.lrps import store
from diegod.deploy.lookup.workloads import caller_domain
from diegod.deploy.waiting.workloads import wait_for_workloads
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.specs.databases.engine import ManagedEngine
from diegod.specs.databases.parts import DatabaseParts, database_parts
from diegod.v1.database_pb2 import Database
from diegod.v1.definition_pb2 import TaskDefinition

if TYPE_CHECKING:
    from diegod.client import Client

_CAUSE = "diegod db"
#: A server with 1 GB offers less than this.
_SMALL_CELL_MB = 1024


async def server_memory_mb(
    client: "Client", engine: ManagedEngine, given_mb: int, cell_id: str, reserved_mb: int = 0
) -> int:
    """Return `given_mb` or the default. Raises DeployError if it does not fit.

    `reserved_mb` is the memory that the server has now.
    """
    cells = [x for x in image_cells(await client.cells.list()) if cell_id in ("", x.cell.cell_id)]
    is_small = all(each.cell.capacity.memory_mb < _SMALL_CELL_MB for each in cells)
    memory_mb = given_mb or engine.memory_mb // (2 if is_small else 1)
    if memory_mb < engine.memory_mb_min:
        why = f"{engine.title} needs at least {engine.memory_mb_min} MB of memory. Raise -m"
        raise DeployError(Reason.INVALID_REQUEST, why)
    domain = caller_domain(client)
    if memory_mb > reserved_mb and (quota_mb := await free_quota_mb(client, domain)) is not None:
        require_quota(domain, "the database", memory_mb, quota_mb + reserved_mb)
    if available := [each for each in cells if accepts_workloads(each.cell)]:
        cell, free = await capacity_for(client, available, TaskDefinition(memory_mb=memory_mb))
        if memory_mb > free.memory_mb + reserved_mb:
            raise DeployError(
                Reason.NOT_PLACED,
                f"the database needs {memory_mb} MB of memory (-m), but cell {cell.cell_id} has "
                f"{free.memory_mb + reserved_mb} MB for it. {FREE_CAPACITY}",
            )
    return memory_mb


async def start_server(
    caller: Caller, client: "Client", database: StoredDatabase, wanted: Database | None = None
) -> StoredDatabase:
    """Store the parts of the `wanted` record. Without one, leave the existing server unchanged."""
    parts = await derive_parts(client, database, wanted or database.record)
    if wanted is None:
        lrp = database.require_lrp()
    else:
        await save_transactions(caller, client, database)
        lrp = await store(caller, client, parts.server, at=None, cause=_CAUSE)
    if database.volume:
        await schedule_trial(client, parts)
    await wait_for_workloads(caller, client, [lrp])
    return await find_database(client, database.name, database.domain)


async def derive_parts(
    client: "Client", database: StoredDatabase, wanted: Database
) -> DatabaseParts:
    quota = await client.domains.quota(database.domain)
    present = database.lrp.definition if database.lrp else None
    return database_parts(wanted, database.engine, present, has_quota=bool(quota.memory_mb))
