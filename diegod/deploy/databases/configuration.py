"""Checks an operator's settings and extensions, and finds the settings that a copy would lose."""

import shlex
from collections.abc import Collection, Mapping
from typing import TYPE_CHECKING

from diegod.database_tools.configuration_variables import parse_settings, settings_text
from diegod.deploy.caller import Caller
from diegod.deploy.databases.programs import has_current_tools, is_running, run_in_server
from diegod.deploy.databases.records import StoredDatabase
from diegod.models.databases.servers import tool_command
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import DomainError, Reason
from diegod.models.hints.printable import one_line
from diegod.specs.databases.configuration import configuration_problems, merged_configuration
from diegod.specs.databases.engine import ManagedEngine
from diegod.v1.database_pb2 import Database, DatabaseConfiguration

if TYPE_CHECKING:
    from diegod.client import Client


def valid_configuration(
    engine: ManagedEngine,
    record: Database,
    settings: Mapping[str, str],
    extensions: Collection[str],
) -> DatabaseConfiguration:
    """Return the record's configuration with these changes. Raises DeployError."""
    if problems := [*configuration_problems(engine, record, settings, extensions)]:
        raise DeployError(Reason.INVALID_REQUEST, "nothing was changed", problems)
    return merged_configuration(record, settings, extensions)


def require_member_settings(engine: ManagedEngine, settings: Mapping[str, str]) -> None:
    """Raise DeployError if the members of a replicated database would ignore a setting."""
    problems = [
        one_line(f"--set {name}={value}: with replicas, {why}")
        for name, value in sorted(settings.items())
        if value and (why := engine.member_objection(name.lower(), value))
    ]
    if problems:
        raise DeployError(Reason.INVALID_REQUEST, "nothing was changed", problems)


async def check_settings(
    client: "Client", database: StoredDatabase, settings: Mapping[str, str], memory_mb: int
) -> None:
    """Test the settings next to the running server, so that a mistake causes no restart."""
    if settings and has_current_tools(database) and await is_running(client, database):
        command = tool_command("overrides", "check", str(memory_mb))
        what = "use these settings, so nothing was changed"
        await run_in_server(client, database, what, command, settings_text(settings))


async def finish_configuration(client: "Client", database: StoredDatabase) -> None:
    if not database.require_lrp().stopped:
        command = tool_command("overrides", "finish")
        await run_in_server(client, database, "apply its settings and extensions", command)


async def warn_of_lost_settings(
    caller: Caller, client: "Client", source: StoredDatabase, copy: StoredDatabase
) -> None:
    """List the source's settings that are not in its record, unless the copy has them too."""
    try:
        own, copied = await _unrecorded(client, source), await _unrecorded(client, copy)
    except DomainError:
        caller.note(f"if {source.name} has settings from ALTER SYSTEM, {copy.name} can lack them")
        return
    flags = [f"--set={name}={value}" for name, value in own.items() if value != copied.get(name)]
    if flags:
        fix = copy.command("db update", one_line(shlex.join(flags)))
        why = f"{copy.name} lacks settings that {source.name} has without db update --set"
        caller.warn(f"warning: {why}. To apply them: {fix}")


async def _unrecorded(client: "Client", database: StoredDatabase) -> dict[str, str]:
    command = tool_command("overrides", "unrecorded")
    return parse_settings(await run_in_server(client, database, "list its settings", command))
