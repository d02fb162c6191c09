"""Lists the databases whose tools an upgrade has left outdated."""

from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.deploy.checks.cluster_support import supported_format
from diegod.deploy.databases.inspection import with_definition
from diegod.deploy.databases.records import StoredDatabase, list_databases
from diegod.deploy.databases.summary import definition_alarms
from diegod.models.databases.names import database_command
from diegod.models.databases.operations import OPERATIONS_FORMAT
from diegod.specs.databases.tool_bundle import TOOLS_VERSION
from diegod.status.valkey_fault import loses_transactions

if TYPE_CHECKING:
    from diegod.client import Client


async def report_outdated_databases(caller: Caller, client: "Client") -> None:
    """The cluster itself updates the databases of previews."""
    own = (each for each in await list_databases(client) if not each.record.is_preview)
    lines = [_line(await with_definition(client, each)) for each in own]
    if not any(lines):
        return
    caller.note("these databases get the newer tools only from db update, which restarts them:")
    for line in filter(None, lines):
        caller.note(f"  {line}")
    if await supported_format(client) < OPERATIONS_FORMAT:  # For 0.6 only
        caller.note("these commands work once every BBS member is upgraded")


def _line(database: StoredDatabase) -> str:
    if database.lrp is None:
        return ""
    command = database_command(database.record, "db update")
    if loses_transactions(database.lrp.definition):
        return f"{command}  # run it now: its next start would lose transactions"
    is_outdated = database.record.tools_version < TOOLS_VERSION or any(definition_alarms(database))
    return command if is_outdated else ""
