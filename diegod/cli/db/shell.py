"""`diegod db shell`: runs a database's command-line client in its container."""

import sys
from typing import Annotated

import typer

from diegod.cli.db.group import NameArgument, app
from diegod.cli.record.data_risks import client_for
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import verb
from diegod.database_tools.layout import CONSOLE_USER


@verb(app, "shell", finds_names=True)
async def open_shell(
    session: Session,
    name: NameArgument,
    arguments: Annotated[
        list[str] | None,
        typer.Argument(metavar="[-- ARGUMENT...]", help="Arguments for the client."),
    ] = None,
) -> int:
    """Open psql, mariadb or valkey-cli on a database.

    An SQL client has the permissions of a bound app. diegod exits with the client's status, or with
    125 if the client could not run.

    Examples:
        # Open a prompt
        diegod db shell shop-db

        # Run one statement
        diegod db shell shop-db -- -c 'select count(*) from orders'
    """
    from diegod.cli.container_access.attached import run_attached
    from diegod.deploy.databases.programs import running_server
    from diegod.deploy.databases.records import find_database

    session.invocation.passes_status = True
    async with client_for(session, "database", name) as client:
        database = await find_database(client, name)
        return await run_attached(
            client,
            await running_server(client, database),
            [*database.engine.console, *(arguments or ())],
            interactive=True,
            tty=sys.stdin.isatty() and sys.stdout.isatty(),
            environment={"HOME": "/tmp"},  # noqa: S108 - for the history, in the container
            user=CONSOLE_USER,
        )
