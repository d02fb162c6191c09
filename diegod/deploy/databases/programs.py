"""Runs programs in a database's container, and discards its tasks."""

import asyncio
from collections.abc import Sequence
from typing import TYPE_CHECKING

from diegod.deploy.databases.records import StoredDatabase
from diegod.deploy.waiting.task_result import last_lines
from diegod.models.databases.failovers import primary_of
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import DomainError, Reason
from diegod.v1.record_pb2 import ActualLrp

if TYPE_CHECKING:
    from diegod.client import Client

_FAILOVER_S = 30
#: The first tools with read-only roles, temporary roles, rotation and settings.
_TOOLS_VERSION_MIN = 3


def has_current_tools(database: StoredDatabase) -> bool:
    return database.record.tools_version >= _TOOLS_VERSION_MIN


def require_current_tools(database: StoredDatabase, what: str) -> None:
    database.require_lrp()
    if not has_current_tools(database):
        why = f"the tools of database {database.name} are too old for {what}"
        fix = f"First run this, which restarts its server: {database.command('db update')}"
        raise DeployError(Reason.RESOURCE_CONFLICT, f"{why}. {fix}")


def require_read_only_roles(database: StoredDatabase) -> None:
    require_current_tools(database, "read-only bindings")
    if not database.engine.has_read_only_roles:
        why = f"{database.engine.title} has no read-only roles"
        raise DeployError(Reason.INVALID_REQUEST, why)


async def is_running(client: "Client", database: StoredDatabase) -> bool:
    try:
        return bool(await running_server(client, database))
    except DeployError:
        return False


async def running_server(client: "Client", database: StoredDatabase) -> ActualLrp:
    """Return the only server, or the primary, for which it waits. Raises DeployError."""
    lrp = database.require_lrp()
    attempts = _FAILOVER_S if database.has_members and not lrp.stopped else 1
    for attempt in range(attempts):
        await asyncio.sleep(min(attempt, 1))
        rows = await client.lrps.instances(process_guid=lrp.process_guid)
        for each in filter(None, [primary_of(rows)] if database.has_members else rows):
            if each.state == each.RUNNING and each.presence != each.SUSPECT and not each.stopping:
                return each
    fix = database.command("lrp start" if lrp.stopped else "explain")
    raise DeployError(
        Reason.RESOURCE_CONFLICT, f"database {database.name} is not running. Run: {fix}"
    )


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


async def discard_task(client: "Client", guid: str) -> None:
    """Cancel and delete a task, if it exists."""
    for step in (client.tasks.cancel, client.tasks.delete):
        try:
            await step(guid, "diegod db")
        except DomainError as error:
            if error.reason not in (Reason.RESOURCE_NOT_FOUND, Reason.INVALID_STATE_TRANSITION):
                raise
