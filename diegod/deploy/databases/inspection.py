"""Reads the summaries of databases."""

import asyncio
import json
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from google.protobuf.json_format import ParseDict, ParseError

from diegod.database_tools.layout import REPOSITORY_KEY
from diegod.deploy.databases.bound_apps import bound_apps, stored_bindings
from diegod.deploy.databases.programs import run_in_server
from diegod.deploy.databases.records import StoredDatabase, find_database, list_databases
from diegod.deploy.databases.sessions import session_of
from diegod.deploy.databases.summary import (
    DatabaseState,
    DatabaseSummary,
    summary_of,
    with_bindings,
)
from diegod.deploy.lookup.replica_cells import read_presence
from diegod.deploy.lookup.workloads import or_none
from diegod.models.errors import DomainError
from diegod.models.hints.printable import one_line
from diegod.status.quorum import cells_needed_for_quorum, cells_with_store_elsewhere
from diegod.v1.database_pb2 import SessionReport

if TYPE_CHECKING:
    from diegod.client import Client

_QUERIES_TIMEOUT_S = 5.0


async def show_database(
    client: "Client", name: str, domain: str = "", *, with_queries: bool = False
) -> DatabaseSummary:
    """Return a database's summary. The default domain is the caller's. Raises DeployError.

    `with_queries` adds the text of the sessions' queries and the `unenforced_policy_tables`, if the
    caller may exec in the server.
    """
    database = await find_database(client, name, domain, with_reports=True)
    (summary,) = await summarize(client, [database])
    if with_queries and summary.sessions:
        summary = await _with_queries(client, database, summary)
    if with_queries and summary.state is DatabaseState.RUNNING:
        tables = await _unenforced_policy_tables(client, database)
        summary = replace(summary, unenforced_policy_tables=tables)
    return summary


async def _unenforced_policy_tables(
    client: "Client", database: StoredDatabase
) -> tuple[str, ...] | None:
    if not (command := database.known_engine and database.known_engine.row_security_command):
        return None
    try:
        reading = run_in_server(client, database, "list its tables", command)
        return (*map(one_line, (await asyncio.wait_for(reading, _QUERIES_TIMEOUT_S)).splitlines()),)
    except (DomainError, TimeoutError):  # a reader, or a server in trouble
        return None


async def _with_queries(
    client: "Client", database: StoredDatabase, summary: DatabaseSummary
) -> DatabaseSummary:
    """Read the sessions again, because those of the report can have other queries by now."""
    if not (command := database.known_engine and database.known_engine.queries_command):
        return summary
    reading = run_in_server(client, database, "list sessions", command)
    sessions = []
    try:
        activity = json.loads(await asyncio.wait_for(reading, _QUERIES_TIMEOUT_S))
        for each in activity.get("sessions", ()):
            query = each.pop("query", "")
            report = ParseDict(each, SessionReport(), ignore_unknown_fields=True)
            sessions.append(session_of(report, database.known_engine, query))
    except (DomainError, TimeoutError, ValueError, ParseError):  # a reader, or a server in trouble
        return summary
    return replace(summary, sessions=tuple(sessions))


async def list_summaries(client: "Client", domain: str = "") -> list[DatabaseSummary]:
    """Summarize the databases of a domain, or by default all that the caller may see."""
    return await summarize(client, await list_databases(client, domain, with_reports=True))


async def summarize(client: "Client", databases: Sequence[StoredDatabase]) -> list[DatabaseSummary]:
    """Summarize databases, which must have been read `with_reports`."""
    summary_with, summaries = await summarizer(client, databases), []
    for each in databases:
        complete = await with_definition(client, each)
        bindings = await stored_bindings(client, each)
        apps = await bound_apps(client, each, bindings)
        summaries.append(with_bindings(summary_with(complete, apps), bindings))
    return summaries


async def summarizer(
    client: "Client", databases: Sequence[StoredDatabase]
) -> Callable[[StoredDatabase, Iterable[str]], DatabaseSummary]:
    """Return a function that summarizes one of them with its apps, without further requests."""
    is_present = await read_presence(client, [each.volume for each in databases if each.volume])
    needed, store_elsewhere = set[str](), set[str]()
    if any(each.has_members or REPOSITORY_KEY in each.secret.keys for each in databases):
        bbs, cells = await asyncio.gather(client.bbs_status(), client.cells.list())
        needed = cells_needed_for_quorum(bbs.members, (each.cell for each in cells))
        store_elsewhere = cells_with_store_elsewhere(bbs.members, (each.cell for each in cells))
    return lambda each, apps: summary_of(each, apps, is_present, needed, store_elsewhere)


async def with_definition(client: "Client", database: StoredDatabase) -> StoredDatabase:
    """Fetch the server's definition, which has its minor version and its tools. Lists omit it."""
    if database.lrp is None or database.lrp.HasField("definition"):
        return database
    found = await or_none(client.lrps.get(database.lrp.process_guid))
    return database.with_server(found.desired_lrp if found else None)
