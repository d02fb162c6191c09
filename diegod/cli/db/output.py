"""Prints the result of a command that creates or changes a database, for scripts."""

from typing import TYPE_CHECKING

from diegod.cli.terminal.render import print_row
from diegod.cli.terminal.session import Output, Session

if TYPE_CHECKING:
    from diegod.client import Client


async def print_result(session: Session, client: "Client", name: str) -> None:
    """With -o json, yaml or name, print the same as `db show`."""
    from diegod.deploy.databases.inspection import show_database
    from diegod.views.databases import database_view

    if session.output not in (Output.TABLE, Output.WIDE):
        print_row(session, database_view(session.clock.wall()), await show_database(client, name))
