"""`diegod db rotate`: replaces a database's passwords."""

from typing import Annotated

import typer

from diegod.cli.db.group import NameArgument, app
from diegod.cli.db.output import print_result
from diegod.cli.record.data_risks import client_for
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.signals import cancelled_by_sigterm
from diegod.cli.terminal.verbs import verb


@verb(app, "rotate", finds_names=True)
async def rotate(
    session: Session,
    name: NameArgument,
    only: Annotated[
        str,
        typer.Argument(metavar="[WORKLOAD]", help="A bound app, service or task (default: all)."),
    ] = "",
) -> None:
    """Replace the passwords, and end the old sessions.

    Bound apps and services restart twice, first with a temporary role, so that they can always
    connect. The old passwords become invalid after the first restart. Running tasks lose their
    connections. The archive's encryption key is not replaced.

    Examples:
        # Replace all passwords
        diegod db rotate shop-db

        # Replace only the password that one app has leaked
        diegod db rotate shop-db shop
    """
    from diegod.deploy.databases.operations import rotate_passwords

    async with client_for(session, "database", name) as client:
        with cancelled_by_sigterm():
            await rotate_passwords(session, client, name, only)
        await print_result(session, client, name)
    session.say(f"the old passwords of {only or name} are invalid")
