"""Replaces a database's passwords. Its other keys remain, because its archive needs them.

A role has one password, so its workloads first restart with an interim role, and then again with
the new password. They can therefore connect at any time.
"""

import json
from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING

from diegod.database_tools.layout import INTERIM_MARK
from diegod.deploy.apps.control import restart_app
from diegod.deploy.bindings.targets import name_in
from diegod.deploy.caller import Caller
from diegod.deploy.databases.app_roles import disable_role, roles_of, store_binding
from diegod.deploy.databases.bound_apps import stored_bindings
from diegod.deploy.databases.creation import new_password
from diegod.deploy.databases.programs import require_current_tools, run_in_server, running_server
from diegod.deploy.databases.records import StoredDatabase, find_database, record_operation
from diegod.deploy.events import StepStarted
from diegod.deploy.lrp_control import roll
from diegod.models.databases.names import WRITER_PREFIX
from diegod.models.databases.servers import tool_command
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import DomainError, Reason
from diegod.models.hints.printable import one_line
from diegod.specs.databases.credentials import Binding, binding_keys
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
    keys = _selected_keys(database, only)
    await running_server(client, database)
    await record_operation(client, database, DatabaseOperation.ROTATE)
    bindings = [each for each in await stored_bindings(client, database) if each.key in keys]
    mark = INTERIM_MARK + new_password()[-8:]
    interim = {x: Binding(name, mark, x.prefix or WRITER_PREFIX) for x in bindings}

    if interim:
        caller.report(StepStarted("Moving the bound workloads to a temporary role"))
        passwords = {each.key: new_password() for each in interim.values()}
        await _apply(caller, client, database, passwords)
        # A workload that fails to restart must not keep a leaked password valid.
        await _switch(caller, client, database, interim, passwords, [])

    caller.report(StepStarted(f"Replacing the passwords of {only or name}"))
    present = (await find_database(client, name)).secret.keys  # one can have been unbound by now
    passwords = {key: new_password() for key in keys if key in present}
    own = {each: each for each in bindings if each.key in passwords}
    replies = [await _apply(caller, client, database, passwords)] if passwords else []
    failures = await _switch(caller, client, database, own, passwords, replies)

    await _remove_interim_roles(client, name, mark if only else INTERIM_MARK)
    if not (only and database.record.operation.kind):  # that can be a rotation of all passwords
        await record_operation(client, database, DatabaseOperation.NONE)
    if failures:
        why = "the old passwords are invalid, but some workloads do not have the new ones yet"
        raise DeployError(Reason.FAILED, why, failures)


def _selected_keys(database: StoredDatabase, only: str) -> list[str]:
    """Return the keys of the passwords. Raises DeployError if they cannot be replaced now."""
    database.require_engine()
    require_current_tools(database, "db rotate")
    if database.record.operation.kind not in (DatabaseOperation.NONE, DatabaseOperation.ROTATE):
        why = f"database {database.name} has an unfinished operation"
        fix = f"First run: {finishing_command(database.record)}"
        raise DeployError(Reason.RESOURCE_CONFLICT, f"{why}. {fix}")
    if not only:
        keys = binding_keys(database.secret.keys)
        return [CONSOLE_KEY, *sorted(each for each in keys if INTERIM_MARK not in each)]
    if bindings := roles_of(database, name_in(only)):
        return [each.key for each in bindings]
    why = f'"{one_line(only)}" is not bound to {database.name}'
    raise DeployError(Reason.RESOURCE_NOT_FOUND, f"{why}. See: {database.command('db show')}")


async def _apply(
    caller: Caller, client: "Client", database: StoredDatabase, passwords: Mapping[str, str]
) -> SetSecretReply:
    """Set these passwords, and end their roles' sessions.

    The secret changes before the server, so that no later start applies an old password.
    """
    values = {key: value.encode() for key, value in passwords.items()}
    reply = await client.secrets.set(
        database.secret.name, values, domain=database.domain, cause=_CAUSE
    )
    if CONSOLE_KEY in passwords and database.engine.console_password_variable:
        # The server's own tools get that password in a variable.
        await roll(caller, client, database.name, ControlLrpRequest.RESTART)
    else:
        roles = json.dumps({key.partition(".")[2]: value for key, value in passwords.items()})
        await run_in_server(
            client, database, "apply its passwords", tool_command("passwords"), roles
        )
    return reply


async def _switch(
    caller: Caller,
    client: "Client",
    database: StoredDatabase,
    roles: Mapping[Binding, Binding],
    passwords: Mapping[str, str],
    earlier: Iterable[SetSecretReply],
) -> list[str]:
    """Store a role in each binding's secret, and restart its users. Return the failures."""
    replies = [
        await store_binding(client, database, binding.secret, x.role, passwords[x.key], _CAUSE)
        for binding, x in roles.items()
    ]
    return await _restart_users(caller, client, database.name, [*earlier, *replies])


async def _remove_interim_roles(client: "Client", name: str, mark: str) -> None:
    database = await find_database(client, name)
    for key in sorted(each for each in binding_keys(database.secret.keys) if mark in each):
        await disable_role(client, database, key)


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
