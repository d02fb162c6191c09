"""`diegod db ls` and `db show`: print the state of databases."""

from diegod.cli.db.group import NameArgument, app
from diegod.cli.record.data_risks import client_for
from diegod.cli.terminal.render import print_fields, print_row, print_rows
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import DomainOption, verb
from diegod.models.definitions.deleted_data import way_back

_TABLES = (Output.TABLE, Output.WIDE)


@verb(app, "ls", aliases=["list"])
async def ls(session: Session, domain: DomainOption = None) -> None:
    """List databases.

    The list includes removed databases whose data is retained. A note names each database that
    `db undelete` can bring back.
    """
    from diegod.deploy.databases.inspection import list_summaries
    from diegod.views.databases import database_view

    async with session.client() as client:
        rows = await list_summaries(client, session.domain(domain))
        deleted = await client.volumes.deleted() if session.output in _TABLES else ()
    print_rows(session, database_view(session.clock.wall()), rows)
    for each in deleted:
        is_listed = each.database.name and session.domain(domain) in ("", each.database.domain)
        if is_listed and not each.is_purged:
            session.say(way_back(each, session.time_zone))


@verb(app, "show", finds_names=True)
async def show(session: Session, name: NameArgument) -> None:
    """Show a database, and what could be restored now.

    It also shows the database's alarms, its bound apps, its connections, its longest transaction,
    what blocks what, and what would survive the loss of its machine. Only operators see queries.
    The server checks itself every 30 s. A value without a current check is "unknown".
    """
    from diegod.deploy.databases.inspection import show_database
    from diegod.views.databases import database_fields, database_view

    async with client_for(session, "database", name) as client:
        summary = await show_database(client, name, with_queries=True)
    if session.output in _TABLES:
        print_fields(database_fields(summary, session.clock.wall()))
    else:
        print_row(session, database_view(session.clock.wall()), summary)
