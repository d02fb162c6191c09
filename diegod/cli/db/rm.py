"""`diegod db rm` and `db undelete`: remove a database, and bring it back."""

from typing import Annotated

import typer

from diegod.cli.db.group import NameArgument, app
from diegod.cli.db.output import print_result
from diegod.cli.terminal.asking import YesOption, is_agreed
from diegod.cli.terminal.errors import FAILED
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import verb
from diegod.database_tools.layout import REPOSITORY_KEY


@verb(app, "rm", finds_names=True)
async def rm(
    session: Session,
    name: NameArgument,
    delete_data: Annotated[
        bool,
        typer.Option(
            "--delete-data",
            help="Also delete its data, local backups, passwords and keys, after a week.",
        ),
    ] = False,
    yes: YesOption = False,
) -> int:
    """Remove a database, and retain its data by default.

    A database with bound apps is not removed. `db create` starts it again with its retained data.
    With --delete-data, `db undelete` can bring it back for a week, and the command asks for
    confirmation on a terminal.
    """
    from diegod.deploy.databases.operations import check_unbound, remove_database
    from diegod.deploy.databases.records import find_database

    async with session.client() as client:
        database = await find_database(client, name)
        await check_unbound(client, database)
        question = f"Delete the data of {name} in domain {database.domain}, with a week to undo it?"
        if REPOSITORY_KEY in database.secret.keys:
            question = f"This also deletes the encryption key of its repository. {question}"
        if delete_data and not is_agreed(question, yes=yes):
            session.say("nothing was removed")
            return FAILED
        await remove_database(session, client, name, delete_data=delete_data)
    if delete_data:
        session.say(f"database {name} is removed, with its data")
    else:
        session.say(f"database {name} is removed. Its data remains")
        session.say(f"To start it again: {database.command('db create')}")
        session.say(f"To delete the data: {database.command('db rm', '--delete-data')}")
    return 0


@verb(app, "undelete", finds_names=True)
async def undelete(
    session: Session,
    name: NameArgument,
    new_name: Annotated[
        str, typer.Option("--as", metavar="NEW", help="Name that it gets (default: NAME).")
    ] = "",
    deleted_id: Annotated[
        int,
        typer.Option(
            "--id",
            metavar="ID",
            min=0,
            show_default=False,
            help="ID from `volume ls --deleted` (default: the newest with this name).",
        ),
    ] = 0,
) -> None:
    """Bring back a database that was deleted this week.

    It undoes `db rm --delete-data`. The server starts with its data, options, image and password.
    Bind its apps again with `db bind`. The cluster also finishes if this command is interrupted.
    """
    from diegod.deploy.databases.operations import undelete_database

    async with session.client() as client:
        database = await undelete_database(
            session, client, name, new_name=new_name, deleted_id=deleted_id
        )
        session.say(f"database {database.name} is back. See: {database.command('db show')}")
        await print_result(session, client, database.name)
