"""`diegod db create`: creates a database."""

from typing import Annotated

import typer

from diegod.cli.db.configuration_flags import DatabaseConfigurationFlags
from diegod.cli.db.group import NameArgument, app
from diegod.cli.db.output import print_result
from diegod.cli.db.repository_flags import DatabaseRepositoryFlags
from diegod.cli.db.size_flags import DatabaseSizeFlags, ReplicasOption
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import verb


@verb(app, "create", finds_names=True, common="--engine -m --extension --repository --replicas -d")
async def create(
    session: Session,
    name: NameArgument,
    sizes: DatabaseSizeFlags,
    repository: DatabaseRepositoryFlags,
    configuration: DatabaseConfigurationFlags,
    engine: Annotated[
        str,
        typer.Option(
            "--engine",
            metavar="NAME",
            help="postgres, mariadb, valkey (queues, caches), or a plugin (default: postgres).",
        ),
    ] = "",
    cell: Annotated[
        str,
        typer.Option("--cell", metavar="CELL", help="Cell that stores the data (default: any)."),
    ] = "",
    replicas: ReplicasOption = None,
) -> None:
    """Create a database.

    The cluster builds its image from Debian's packages. It also finishes if this command is
    interrupted. After `db rm`, it starts the database with its retained data.

    Examples:
        # PostgreSQL, with pgvector
        diegod db create shop-db

        # MariaDB, which works with MySQL clients
        diegod db create blog-db --engine mariadb

        # Valkey, which works with Redis clients
        diegod db create shop-jobs --engine valkey
    """
    from diegod.deploy.databases.inspection import show_database
    from diegod.deploy.databases.operations import DatabaseOptions, create_database
    from diegod.views.databases import undo_note

    options = DatabaseOptions(
        engine=engine,
        memory_mb=sizes.memory_mb,
        size_mb=sizes.size_mb,
        cell_id=cell,
        replicas=replicas or 0,
        repository=repository.repository(session.environ),
        settings=configuration.settings,
        extensions=configuration.extensions,
    )
    async with session.client() as client:
        database = await create_database(session, client, name, options)
        await print_result(session, client, name)
        session.say(undo_note(await show_database(client, name)))
    session.say(f"database {name} is ready. To use it: {database.command('push --db')}")
