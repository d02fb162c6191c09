"""Creates and disables the roles of bindings.

A binding's secret is written last and removed first. An interrupted step can therefore be
repeated, and no app has the password of an incomplete role.
"""

from collections.abc import Collection
from typing import TYPE_CHECKING

from diegod.database_tools.layout import ROLE_KEY
from diegod.deploy.caller import Caller
from diegod.deploy.databases.bound_apps import apps_with_secret
from diegod.deploy.databases.creation import new_password
from diegod.deploy.databases.programs import run_in_server, running_server
from diegod.deploy.databases.records import StoredDatabase, find_database, list_databases
from diegod.deploy.errors import DeployError
from diegod.deploy.events import StepStarted
from diegod.deploy.lookup.apps import usable_release
from diegod.deploy.lookup.workloads import or_none
from diegod.models import limits
from diegod.models.databases.names import binding_secret
from diegod.models.databases.servers import tool_command
from diegod.models.errors import DomainError, Reason
from diegod.specs.apps.bindings import app_bindings
from diegod.specs.databases.credentials import ROLE_PREFIX, role_name

if TYPE_CHECKING:
    from diegod.client import Client

_CAUSE = "diegod db unbind"


async def grant_role(
    caller: Caller, client: "Client", database: StoredDatabase, app: str, cause: str
) -> None:
    """Create an app's role, unless it exists. The caller holds the app's lock."""

    async def store(secret: str, values: dict[str, str]) -> None:
        encoded = {key: value.encode() for key, value in values.items()}
        await client.secrets.set(secret, encoded, domain=database.domain, cause=cause)

    role = role_name(app)
    if has_role(database, app) and app in await apps_with_secret(client, database):
        return
    await running_server(client, database)
    await _revoke_removed_apps(caller, client, database)
    database = await find_database(client, database.name, database.domain)
    if len(_app_roles(database) - {role}) >= limits.DATABASE_BINDINGS_MAX:
        why = f"database {database.name} already has {limits.DATABASE_BINDINGS_MAX} bindings"
        fix = database.command("db unbind", "APP")
        raise DeployError(Reason.RESOURCE_CONFLICT, f"{why}. To remove one: {fix}")
    caller.report(StepStarted(f"Creating the role {role} in database {database.name}"))
    password = new_password()
    await store(database.secret.name, {ROLE_KEY + role: password})
    command = tool_command("roles", "add", role)
    await run_in_server(client, database, f"create the role {role}", command, password)
    values = database.engine.binding_values(database.name, role, password)
    await store(binding_secret(database.name, app), values)


def has_role(database: StoredDatabase, app: str) -> bool:
    return role_name(app) in _app_roles(database)


def _app_roles(database: StoredDatabase) -> set[str]:
    keys = (each for each in database.secret.keys if each.startswith(ROLE_KEY + ROLE_PREFIX))
    return {each.removeprefix(ROLE_KEY) for each in keys}


async def _revoke_removed_apps(caller: Caller, client: "Client", database: StoredDatabase) -> None:
    """Disable the roles of removed apps, such as previews that expired without a client."""
    names = {*await apps_with_secret(client, database)}
    names -= {each.name for each in await client.apps.list(domain=database.domain)}
    names -= {each.app for each in await client.lrps.list(domain=database.domain)}
    for name in sorted(names):
        await _try_revoke(caller, client, database, name)


async def revoke_unused(caller: Caller, client: "Client", domain: str, app: str) -> None:
    """Disable the roles that an app's release does not use. A failure is only a warning."""
    try:
        found = await or_none(client.apps.get(app, domain=domain))
        databases = await list_databases(client, domain)
    except DomainError as error:
        caller.warn(f"warning: cannot check the database roles of {app}: {error.message}")
        return
    used: Collection[str] = app_bindings(usable_release(found).config, app) if found else ()
    for each in databases:
        if each.name not in used and has_role(each, app):
            await _try_revoke(caller, client, each, app)


async def _try_revoke(caller: Caller, client: "Client", database: StoredDatabase, app: str) -> None:
    try:
        await revoke(client, database, app)
    except DomainError as error:
        caller.warn(
            f"warning: the role of {app} in database {database.name} remains: {error.message}. "
            f"To disable it: {database.command('db unbind', app)}"
        )
    else:
        caller.note(f"the role of {app} in database {database.name} is disabled")


async def revoke(client: "Client", database: StoredDatabase, app: str) -> None:
    """Disable an app's role.

    Raise DomainError on failure, such as while a workload refers to the binding's secret.
    """
    role, secrets, domain = role_name(app), client.secrets, database.domain
    await or_none(secrets.remove(binding_secret(database.name, app), domain=domain, cause=_CAUSE))
    lrp = database.lrp
    rows = await client.lrps.instances(process_guid=lrp.process_guid) if lrp else []
    # A server that has not started yet will read the remaining roles from its secret.
    if any(each.state in (each.CLAIMED, each.RUNNING) and not each.stopping for each in rows):
        command = tool_command("roles", "remove", role)
        await run_in_server(client, database, f"disable the role {role}", command)
    await _forget(client, database, [role])


async def remove_credentials(client: "Client", database: StoredDatabase) -> None:
    """Remove all binding secrets and passwords of apps, before the server is removed."""
    for app in await apps_with_secret(client, database):
        secret = binding_secret(database.name, app)
        await or_none(client.secrets.remove(secret, domain=database.domain, cause=_CAUSE))
    if roles := _app_roles(database):
        await _forget(client, database, roles)


async def _forget(client: "Client", database: StoredDatabase, roles: Collection[str]) -> None:
    name, domain, keys = database.secret.name, database.domain, [ROLE_KEY + x for x in roles]
    await or_none(client.secrets.set(name, {}, domain=domain, removed_keys=keys, cause=_CAUSE))
