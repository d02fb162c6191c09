"""Finds the bindings of a database. The role `reader` suffices."""

import asyncio
from collections.abc import Mapping
from typing import TYPE_CHECKING

from diegod.deploy.databases.records import StoredDatabase, find_database
from diegod.deploy.lookup.apps import usable_release
from diegod.deploy.lookup.workloads import or_none
from diegod.specs.apps.bindings import app_bindings
from diegod.specs.databases.credentials import Binding, binding_of
from diegod.specs.databases.named_bindings import variables_of

if TYPE_CHECKING:
    from diegod.client import Client


async def stored_bindings(client: "Client", database: StoredDatabase) -> dict[Binding, list[str]]:
    """Return each binding that has a secret, with its `variables_of`. Its app can be removed."""
    secrets = await client.secrets.list(domain=database.domain)
    found = sorted((binding_of(each.name), variables_of(each)) for each in secrets)
    return {binding: variables for binding, variables in found if binding.database == database.name}


async def binding_secret_keys(
    client: "Client", database: StoredDatabase, binding: Binding
) -> list[str]:
    """Return nothing if the binding has no secret."""
    secrets = await client.secrets.list(domain=database.domain)
    return [key for each in secrets if each.name == binding.secret for key in each.keys]


async def bound_apps(
    client: "Client", database: StoredDatabase, bindings: Mapping[Binding, list[str]]
) -> list[str]:
    """Return the sorted names of the apps that use these `stored_bindings`."""
    names = sorted({each.name for each, variables in bindings.items() if not variables})
    replies = (or_none(client.apps.get(each, domain=database.domain)) for each in names)
    return [
        found.app.name
        for found in await asyncio.gather(*replies)
        if found and database.name in app_bindings(usable_release(found).config, found.app.name)
    ]


async def bound_names(client: "Client", database: StoredDatabase) -> list[str]:
    """Return the bound apps and other workloads, which prevent the database's removal."""
    bindings = await stored_bindings(client, database)
    others = {each.name for each in bindings if each.prefix}
    return sorted(others.union(await bound_apps(client, database, bindings)))


async def binding_advice(
    client: "Client", source: str, new: StoredDatabase, *, is_replacement: bool = False
) -> list[str]:
    """Return the ways to use a database that was restored or imported next to `source`.

    It can be a copy for staging, so the command that moves all bindings names their workloads.
    """
    old = await or_none(find_database(client, source))
    users = ", ".join(await bound_names(client, old)) if old else ""
    move, bind = (
        new.command("db bind", "--from", source),
        new.command("db bind", "APP", "--replace"),
    )
    if users and is_replacement:
        return [f"To move {users} from {source} to {new.name}: {move}"]
    advice = [f"To use {new.name} in one app, such as staging: {bind}"]
    if users:
        advice.append(f"Only if {users} must stop using {source}: {move}")
    return advice
