"""The `diegod db` group, and the arguments that its subcommands share."""

from typing import Annotated

import typer

from diegod.cli.terminal.verbs import command_group

app = command_group(
    """Create, bind and restore PostgreSQL, MariaDB and Valkey.

    Only the containers of a database's domain can connect to it. A bound app gets its own role,
    and finds the address in DATABASE_URL or REDIS_URL.
    """
)

NameArgument = Annotated[str, typer.Argument(metavar="NAME", help="Name of the database.")]
ReadOnlyOption = Annotated[
    bool, typer.Option("--read-only", help="Give the role only the privileges to read.")
]
