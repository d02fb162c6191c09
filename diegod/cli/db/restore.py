"""`diegod db restore`: restores a moment of a database as a new database."""

from typing import Annotated

import typer

from diegod.cli.db.group import NameArgument, app
from diegod.cli.db.output import print_result
from diegod.cli.db.repository_flags import DatabaseRepositoryFlags
from diegod.cli.db.size_flags import DatabaseSizeFlags
from diegod.cli.record.data_risks import client_for
from diegod.cli.terminal.moments import parse_moment
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import verb


@verb(app, "restore", finds_names=True, common="--as --to --replacement -m --repository --cell -d")
async def restore(
    session: Session,
    name: NameArgument,
    new_name: Annotated[str, typer.Option("--as", metavar="NEW", help="Name of the new database.")],
    sizes: DatabaseSizeFlags,
    repository: DatabaseRepositoryFlags,
    to: Annotated[
        str | None,
        typer.Option(
            "--to",
            metavar="TIME",
            help='Moment to restore, such as "10 minutes ago" or "2026-12-24 08:00:05+01". Without '
            "a zone, it is this machine's local time (default: the present state).",
        ),
    ] = None,
    cell: Annotated[
        str,
        typer.Option(
            "--cell", metavar="CELL", help="Cell of the new database (default: that of NAME)."
        ),
    ] = "",
    replacement: Annotated[
        bool,
        typer.Option(
            "--replacement",
            help="Give the new database the replicas of NAME, and a new archive in its repository.",
        ),
    ] = False,
) -> None:
    """Restore an earlier moment as a new database.

    PostgreSQL is restored to the second. Other engines use the newest backup at or before that
    time, and the command prints its moment. The original does not change. `db show` lists what can
    be restored. The sizes and --repository apply to the new database, which gets the settings and
    extensions of NAME.

    Examples:
        # Undo a mistaken DELETE
        diegod db restore shop-db --to "10 minutes ago" --as shop-db-2 --replacement
        diegod db bind shop-db-2 --from shop-db

        # Copy the present state for staging
        diegod db restore shop-db --as staging-db-2
        diegod db bind staging-db-2 shop-staging --replace
    """
    from diegod.deploy.databases.bound_apps import binding_advice
    from diegod.deploy.databases.operations import DatabaseOptions, moment_text, restore_database

    moment = None if to is None else parse_moment("--to", to, session.clock.wall())
    options = DatabaseOptions(
        memory_mb=sizes.memory_mb,
        size_mb=sizes.size_mb,
        cell_id=cell,
        repository=repository.repository(session.environ),
    )
    async with client_for(session, "database", name) as client:
        new, restored = await restore_database(
            session, client, name, new_name, moment, options, is_replacement=replacement
        )
        await print_result(session, client, new_name)
        advice = await binding_advice(client, name, new, is_replacement=replacement)
    when = moment_text(session, restored)
    session.say(f"database {new_name} has the data of {name} as of {when}")
    for line in advice:
        session.say(line)
