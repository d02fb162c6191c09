"""Replaces a database's passwords. Its other keys remain, because its archive needs them.

The database's secret changes first, so that no later start applies an old password.
"""

import json
from collections.abc import Iterable
from typing import TYPE_CHECKING

from diegod.deploy.apps.control import restart_app
from diegod.deploy.caller import Caller
from diegod.deploy.databases.app_roles import roles_of, store_binding
from diegod.deploy.databases.bound_apps import stored_bindings
from diegod.deploy.databases.creation import new_password
from diegod.deploy.databases.programs import require_current_tools, run_in_server, running_server
from diegod.deploy.databases.records import StoredDatabase, find_database, record_operation
from diegod.deploy.errors import DeployError
from diegod.deploy.events import StepStarted
from diegod.deploy.lrp_control import roll
from diegod.models.databases.servers import tool_command
from diegod.models.errors import DomainError, Reason
from diegod.models.hints.printable import one_line
from diegod.specs.databases.credentials import binding_keys
from diegod.specs.databases.definitions import CONSOLE_KEY
from diegod.status.database_notes import finishing_command
from diegod.v1.database_pb2 import DatabaseOperation
from diegod.v1.lrp_pb2 import ControlLrpRequest
from diegod.v1.secret_pb2 import SetSecretReply

if TYPE_CHECKING:
    from diegod.client import Client

_CAUSE = "diegod db rotate"


async def rotate_passwords(caller: Caller, client: "Client", name: str, only: str = "") -> None:
    """Replace all passwords, or only those of one app or other workload."""
    database = await find_database(client, name)
    passwords = {key: new_password() for key in _selected_keys(database, only)}
    await running_server(client, database)
    await record_operation(client, database, DatabaseOperation.ROTATE)
    caller.report(StepStarted(f"Replacing the passwords of {only or name}"))
    values, secret = {key: value.encode() for key, value in passwords.items()}, database.secret
    stored = await client.secrets.set(
        secret.name, values, domain=secret.domain, expected_version=secret.version, cause=_CAUSE
    )
    # Such a server's own tools have the console's password in a variable, until it restarts.
    restarts = bool(database.engine.console_password_variable and passwords.pop(CONSOLE_KEY, ""))
    roles = json.dumps({key.partition(".")[2]: value for key, value in passwords.items()})
    command = tool_command("passwords", "set")
    mark = await run_in_server(client, database, "apply its new passwords", command, roles)
    replies = [
        await store_binding(client, database, each, passwords[each.key], _CAUSE)
        for each in await stored_bindings(client, database)
        if each.key in passwords
    ]
    failures = await _restart_users(caller, client, name, [stored, *replies])

    caller.report(StepStarted("Ending the sessions that have used the old passwords"))
    if restarts:
        await roll(caller, client, database.require_lrp().process_guid, ControlLrpRequest.RESTART)
    else:
        command = tool_command("passwords", "end-sessions", mark)
        await run_in_server(client, database, "end the old sessions", command, roles)
    if not (only and database.record.operation.kind):  # that can be a rotation of all passwords
        await record_operation(client, database, DatabaseOperation.NONE)
    if failures:
        why = "the old passwords are invalid, but some workloads do not have the new ones yet"
        raise DeployError(Reason.FAILED, why, failures)


def _selected_keys(database: StoredDatabase, only: str) -> list[str]:
    """Return the keys of the passwords. Raises DeployError if they cannot be replaced now."""
    require_current_tools(database, "db rotate")
    if database.record.operation.kind not in (DatabaseOperation.NONE, DatabaseOperation.ROTATE):
        why = f"database {database.name} has an unfinished operation"
        fix = f"First run: {finishing_command(database.record)}"
        raise DeployError(Reason.RESOURCE_CONFLICT, f"{why}. {fix}")
    if not only:
        return [CONSOLE_KEY, *sorted(binding_keys(database.secret.keys))]
    if keys := [each.key for each in roles_of(database, only)]:
        return keys
    why = f'"{one_line(only)}" is not bound to {database.name}'
    raise DeployError(Reason.RESOURCE_NOT_FOUND, f"{why}. See: {database.command('db show')}")


async def _restart_users(
    caller: Caller, client: "Client", server: str, replies: Iterable[SetSecretReply]
) -> list[str]:
    """Restart one workload at a time, and return the failures with their fixes."""
    outdated = {(x.app or x.name, bool(x.app)) for reply in replies for x in reply.outdated}
    failures = []
    for name, is_app in sorted(outdated - {(server, False)}):
        try:
            if is_app:
                await restart_app(caller, client, name)
            else:
                await roll(caller, client, name, ControlLrpRequest.RESTART)
        except DomainError as error:
            fix = f"diegod {'app' if is_app else 'lrp'} restart {name}"
            failures.append(f"{name}: {error.message}. Remove the cause, then run: {fix}")
    return failures
