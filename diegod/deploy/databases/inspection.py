"""Reads the summaries of databases."""

import asyncio
from collections.abc import Sequence
from typing import TYPE_CHECKING

from diegod.database_tools.layout import REPOSITORY_KEY
from diegod.deploy.databases.bound_apps import bound_apps
from diegod.deploy.databases.records import StoredDatabase, find_database, list_databases
from diegod.deploy.databases.summary import DatabaseSummary, summary_of
from diegod.deploy.lookup.replica_cells import read_presence
from diegod.deploy.lookup.workloads import or_none
from diegod.status.quorum import cells_needed_for_quorum, cells_with_store_elsewhere

if TYPE_CHECKING:
    from diegod.client import Client


async def show_database(client: "Client", name: str, domain: str = "") -> DatabaseSummary:
    """Return a database's summary. The default domain is the caller's. Raises DeployError."""
    database = await find_database(client, name, domain, with_reports=True)
    return (await summarize(client, [database]))[0]


async def list_summaries(client: "Client", domain: str = "") -> list[DatabaseSummary]:
    """Summarize the databases of a domain, or by default all that the caller may see."""
    return await summarize(client, await list_databases(client, domain, with_reports=True))


async def summarize(client: "Client", databases: Sequence[StoredDatabase]) -> list[DatabaseSummary]:
    """Summarize databases, which must have been read `with_reports`."""
    is_present = await read_presence(client, [each.volume for each in databases if each.volume])
    needed, store_elsewhere, summaries = set[str](), set[str](), []
    if any(each.has_members or REPOSITORY_KEY in each.secret.keys for each in databases):
        bbs, cells = await asyncio.gather(client.bbs_status(), client.cells.list())
        needed = cells_needed_for_quorum(bbs.members, (each.cell for each in cells))
        store_elsewhere = cells_with_store_elsewhere(bbs.members, (each.cell for each in cells))
    for each in databases:
        complete, apps = await with_definition(client, each), await bound_apps(client, each)
        summaries.append(summary_of(complete, apps, is_present, needed, store_elsewhere))
    return summaries


async def with_definition(client: "Client", database: StoredDatabase) -> StoredDatabase:
    """Fetch the server's definition, which has its minor version and its tools. Lists omit it."""
    if database.lrp is None or database.lrp.HasField("definition"):
        return database
    found = await or_none(client.lrps.get(database.lrp.process_guid))
    return database.with_server(found.desired_lrp if found else None)
