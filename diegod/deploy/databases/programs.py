"""Runs programs in a database's container."""

import asyncio
from collections.abc import Sequence
from typing import TYPE_CHECKING

from diegod.deploy.databases.records import StoredDatabase
from diegod.models.databases.failovers import serving_instance
from diegod.models.databases.records import not_running, require_roles_tools
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.hints.printable import last_lines
from diegod.v1.record_pb2 import ActualLrp

if TYPE_CHECKING:
    from diegod.client import Client

_FAILOVER_S = 30


def require_current_tools(database: StoredDatabase, what: str) -> None:
    database.require_lrp()
    require_roles_tools(database.record, what)


def require_read_only_roles(database: StoredDatabase) -> None:
    require_current_tools(database, "read-only bindings")
    if not database.engine.has_read_only_roles:
        why = f"{database.engine.title} has no read-only roles"
        raise DeployError(Reason.INVALID_REQUEST, why)


async def running_server(client: "Client", database: StoredDatabase) -> ActualLrp:
    """Return the only server, or the primary, for which it waits. Raises DeployError."""
    lrp = database.require_lrp()
    attempts = _FAILOVER_S if database.has_members and not lrp.stopped else 1
    for attempt in range(attempts):
        await asyncio.sleep(min(attempt, 1))
        rows = await client.lrps.instances(process_guid=lrp.process_guid)
        if instance := serving_instance(rows, has_members=database.has_members):
            return instance
    raise not_running(database.record, lrp)


async def run_in_server(
    client: "Client", database: StoredDatabase, what: str, command: Sequence[str], given: str = ""
) -> str:
    """Return a command's output. `what` continues "cannot" in the DeployError.

    Readers see the command, so pass passwords in `given`, its short standard input.
    """
    output, errors = bytearray(), bytearray()
    async with client.exec(await running_server(client, database), command) as program:
        await program.write_input(given.encode())
        await program.end_input()
        async for reply in program:
            output += reply.output
            errors += reply.errors
    if program.end is None or program.end.exit_status:
        lines = last_lines(errors + (program.end.failure.encode() if program.end else b""))
        raise DeployError(Reason.FAILED, f"database {database.name}: cannot {what}", lines)
    return output.decode(errors="replace")
