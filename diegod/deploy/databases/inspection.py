"""Reads the summaries of databases."""

from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from diegod.deploy.databases.bound_apps import bound_apps
from diegod.deploy.databases.records import StoredDatabase, find_database, list_databases
from diegod.deploy.databases.summary import DatabaseSummary, summary_of
from diegod.deploy.lookup.replica_cells import read_presence
from diegod.deploy.lookup.workloads import or_none

if TYPE_CHECKING:
    from diegod.client import Client


async def show_database(client: "Client", name: str, domain: str = "") -> DatabaseSummary:
    """The default domain is the caller's. Raises DeployError."""
    database = await find_database(client, name, domain, with_reports=True)
    return (await summarize(client, [database]))[0]


async def list_summaries(client: "Client", domain: str = "") -> list[DatabaseSummary]:
    """Without a domain, list all that the caller may see."""
    return await summarize(client, await list_databases(client, domain, with_reports=True))


async def summarize(client: "Client", databases: Sequence[StoredDatabase]) -> list[DatabaseSummary]:
    """The databases must have been read `with_reports`."""
    is_present = await read_presence(client, [each.volume for each in databases if each.volume])
    return [
        summary_of(await _with_definition(client, each), await bound_apps(client, each), is_present)
        for each in databases
    ]


async def _with_definition(client: "Client", database: StoredDatabase) -> StoredDatabase:
    """Lists omit the server's definition, which has its minor version."""
    if database.lrp is None or database.lrp.HasField("definition"):
        return database
    found = await or_none(client.lrps.get(database.lrp.process_guid))
    return replace(database, lrp=found.desired_lrp if found else None)
