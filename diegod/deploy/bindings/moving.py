"""Moves all bindings of one database to another. An interrupted call can be repeated."""

from typing import TYPE_CHECKING

from diegod.deploy.apps.database_bindings import BindOptions, move_app
from diegod.deploy.bindings import workloads
from diegod.deploy.caller import Caller
from diegod.deploy.databases.app_roles import grant_role, revoke
from diegod.deploy.databases.bound_apps import (
    binding_secret_keys,
    bound_apps,
    bound_names,
    stored_bindings,
)
from diegod.deploy.databases.programs import require_read_only_roles, running_server
from diegod.deploy.databases.records import StoredDatabase, find_database
from diegod.models.deploy_errors import DeployError, as_deploy_error
from diegod.models.errors import DomainError, Reason
from diegod.specs.apps.bindings import rename_secret
from diegod.specs.databases.binding_values import url_key
from diegod.specs.databases.credentials import Binding
from diegod.specs.databases.named_bindings import Bindable, containers_of, scheme_in

if TYPE_CHECKING:
    from diegod.client import Client


async def move_bindings(
    caller: Caller, client: "Client", old_name: str, new_name: str, options: BindOptions
) -> list[str]:
    """Return the names of the moved apps and other workloads."""
    old, new = await find_database(client, old_name), await find_database(client, new_name)
    if old_name == new_name or old.engine.name != new.engine.name:
        why = f"--from must name another {new.engine.title} database than {new_name}"
        raise DeployError(Reason.INVALID_REQUEST, why)
    await running_server(client, new)
    bindings = await stored_bindings(client, old)
    apps = await bound_apps(client, old, bindings)
    if any(each.is_read_only for each in bindings):
        require_read_only_roles(new)
    others = {binding: variables for binding, variables in bindings.items() if variables}
    users = await _users(client, old.domain, {each.secret for each in others}) if others else []
    workloads.require_networks(new, users)
    try:
        for app in apps:
            await move_app(caller, client, app, old_name, new_name, options)
        await _move_others(caller, client, old, new, others, users)
    except DomainError as error:
        rest = ", ".join(await bound_names(client, old))
        again = f"Remove the cause, and run {new.command('db bind', '--from', old_name)} again"
        details = [*as_deploy_error(error).details, f"Still bound to {old_name}: {rest}. {again}"]
        raise DeployError(error.reason, error.message, details) from None
    if apps:
        caller.note(f"If a manifest's services list {old_name}, replace it with {new_name}")
    return sorted({*apps, *(each.name for each in others)})


async def _users(client: "Client", domain: str, secrets: set[str]) -> list[Bindable]:
    """Return the workloads that refer to these secrets, also under another name."""
    return [
        each
        for each in await workloads.stored_workloads(client, domain)
        if any(x.name in secrets for work in containers_of(each) for x in work.secrets)
    ]


async def _move_others(
    caller: Caller,
    client: "Client",
    old: StoredDatabase,
    new: StoredDatabase,
    bindings: dict[Binding, list[str]],
    users: list[Bindable],
) -> None:
    moves = {each: each._replace(database=new.name) for each in bindings}

    def change(definition: Bindable) -> None:
        for work in containers_of(definition):
            for before, after in moves.items():
                rename_secret(work.secrets, before.secret, after.secret)

    schemes = {}
    for before, after in moves.items():
        keys = await binding_secret_keys(client, old, before)
        schemes[after] = {each: scheme_in(keys, each) for each in bindings[before]}
        needed = [*map(url_key, schemes[after].values())]
        await grant_role(caller, client, new, after, workloads.CAUSE, needed)
    await workloads.change_workloads(caller, client, users, change)
    for before, after in moves.items():
        await workloads.record_variables(client, new, after, bindings[before], schemes[after])
        await revoke(client, old, before)
        caller.note(f"{after.name} is bound to {new.name}. Its secret is now {after.secret}")
