"""Creates and disables the roles of bindings.

A binding's secret is written last and removed first. An interrupted step can therefore be
repeated, and no app has the password of an incomplete role.
"""

import json
from collections.abc import Collection
from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.deploy.databases.bound_apps import binding_secret_keys, stored_bindings
from diegod.deploy.databases.programs import require_read_only_roles, run_in_server, running_server
from diegod.deploy.databases.records import StoredDatabase, find_database, list_databases
from diegod.deploy.events import StepStarted
from diegod.deploy.lookup.apps import usable_release
from diegod.deploy.lookup.workloads import or_none
from diegod.models import limits
from diegod.models.databases.moves import unfinished_moves
from diegod.models.databases.servers import tool_command
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import DomainError, Reason
from diegod.specs.apps.bindings import used_bindings
from diegod.specs.databases.binding_values import scheme_of
from diegod.specs.databases.credentials import Binding, binding_keys, possible_bindings
from diegod.specs.databases.named_bindings import bound_variables
from diegod.world import RandomIds

if TYPE_CHECKING:
    from diegod.client import Client

_CAUSE = "diegod db unbind"


def new_password() -> str:
    """Return 122 random bits, in a form that needs no quoting in a URL."""
    return RandomIds().new_id()


async def grant_role(
    caller: Caller,
    client: "Client",
    database: StoredDatabase,
    binding: Binding,
    cause: str,
    keys: Collection[str] = (),
) -> None:
    """Create a binding's role, unless it exists. For an app, the caller holds its lock.

    `keys` are those of the binding's secret that its workloads will use.
    """
    present = await binding_secret_keys(client, database, binding)
    if binding.key in database.secret.keys and present:
        if any(scheme_of(each) and each not in present for each in keys):
            why = f"the binding of {binding.name} to {database.name} has no URL with that scheme"
            fix = f"To store all schemes, first run: {database.command('db rotate', binding.name)}"
            raise DeployError(Reason.RESOURCE_CONFLICT, f"{why}. {fix}")
        return
    database.require_engine()
    if binding.is_read_only:
        require_read_only_roles(database)
    await running_server(client, database)
    await _revoke_removed_apps(caller, client, database)
    database = await find_database(client, database.name, database.domain)
    if len(binding_keys(database.secret.keys) - {binding.key}) >= limits.DATABASE_BINDINGS_MAX:
        why = f"database {database.name} already has {limits.DATABASE_BINDINGS_MAX} bindings"
        fix = database.command("db unbind", "APP")
        raise DeployError(Reason.RESOURCE_CONFLICT, f"{why}. To remove one: {fix}")
    role, password = binding.role, new_password()
    caller.report(StepStarted(f"Creating the role {role} in database {database.name}"))
    values = {binding.key: password.encode()}
    await client.secrets.set(database.secret.name, values, domain=database.domain, cause=cause)
    command, given = tool_command("roles", "add", role), password
    if binding.is_read_only:  # earlier tools would give it write access, and lack this program
        command, given = tool_command("passwords"), json.dumps({role: password})
    await run_in_server(client, database, f"create the role {role}", command, given)
    forms = database.engine.binding_values(database.name, role, password)
    encoded = {key: value.encode() for key, value in forms.items()}
    await client.secrets.set(binding.secret, encoded, domain=database.domain, cause=cause)


def roles_of(database: StoredDatabase, name: str) -> list[Binding]:
    """Return the bindings of an app or another workload that have a password."""
    return [x for x in possible_bindings(database.name, name) if x.key in database.secret.keys]


async def _revoke_removed_apps(caller: Caller, client: "Client", database: StoredDatabase) -> None:
    """Disable the roles of removed apps, such as previews that expired without a client."""
    bindings = await stored_bindings(client, database)
    apps = {each.name for each in await client.apps.list(domain=database.domain)}
    apps |= {each.app for each in await client.lrps.list(domain=database.domain)}
    for each in bindings:
        if not each.prefix and each.name not in apps:
            await try_revoke(caller, client, database, each)


async def revoke_unused(caller: Caller, client: "Client", domain: str, app: str) -> None:
    """Disable the roles of a name that neither its app nor its variables use, or are moving to.

    A failure is only a warning.
    """
    try:
        found = await or_none(client.apps.get(app, domain=domain))
        databases = await list_databases(client, domain)
        secrets = await client.secrets.list(domain=domain) if databases else []
    except DomainError as error:
        caller.warn(f"warning: cannot check the database roles of {app}: {error.message}")
        return
    used = {*bound_variables(secrets, app).values()}
    used.update(used_bindings(usable_release(found).config, app) if found else ())
    moves = unfinished_moves([each.record for each in databases])
    used |= {x._replace(database=moves[x.database]) for x in used if x.database in moves}
    for database in databases:
        for each in sorted({*roles_of(database, app)} - used):
            await try_revoke(caller, client, database, each)


async def try_revoke(
    caller: Caller, client: "Client", database: StoredDatabase, binding: Binding
) -> None:
    subject = f"the role of {binding.name} in database {database.name}"
    try:
        await revoke(client, database, binding)
    except DomainError as error:
        fix = f"To disable it: {database.command('db unbind', binding.name)}"
        caller.warn(f"warning: {subject} remains: {error.message}. {fix}")
    else:
        caller.note(f"{subject} is disabled")


async def revoke(client: "Client", database: StoredDatabase, binding: Binding) -> None:
    """Disable a binding's role.

    Raise DomainError on failure, such as while a workload refers to the binding's secret.
    """
    await or_none(client.secrets.remove(binding.secret, domain=database.domain, cause=_CAUSE))
    await disable_role(client, database, binding.key)


async def disable_role(client: "Client", database: StoredDatabase, key: str) -> None:
    """Disable the role whose password has this key in the database's secret."""
    lrp, role = database.lrp, key.partition(".")[2]
    rows = await client.lrps.instances(process_guid=lrp.process_guid) if lrp else []
    # A server that has not started yet will read the remaining roles from its secret.
    if any(each.state in (each.CLAIMED, each.RUNNING) and not each.stopping for each in rows):
        command = tool_command("roles", "remove", role)
        await run_in_server(client, database, f"disable the role {role}", command)
    name, domain = database.secret.name, database.domain
    await or_none(client.secrets.set(name, {}, domain=domain, removed_keys=[key], cause=_CAUSE))
