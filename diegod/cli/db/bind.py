"""`diegod db bind` and `diegod db unbind`: add and remove an app's access to a database."""

from typing import Annotated

import typer

from diegod.cli.apps.config_flags import Allow5xxOption, SkipReleaseOption
from diegod.cli.apps.group import AppArgument
from diegod.cli.apps.result import print_result
from diegod.cli.db.group import NameArgument, app
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.signals import cancelled_by_sigterm
from diegod.cli.terminal.verbs import verb
from diegod.deploy.apps.naming import app_name


@verb(app, "bind", finds_names=True)
async def bind(
    session: Session,
    name: NameArgument,
    target: AppArgument = "",
    variable: Annotated[
        str,
        typer.Option(
            "--as",
            metavar="VARIABLE",
            help="Variable for the URL (default: DATABASE_URL, or REDIS_URL for Valkey).",
        ),
    ] = "",
    replace: Annotated[
        bool,
        typer.Option("--replace", help="Replace the variable's present value, secret or binding."),
    ] = False,
    no_release_command: SkipReleaseOption = False,
    allow_5xx: Allow5xxOption = False,
) -> None:
    """Give an app access to a database.

    The app gets its own role, and a release with the database's URL. The release command runs
    first. For a new app, use `diegod push --db NAME`.

    Examples:
        # Set DATABASE_URL
        diegod db bind shop-db shop

        # Switch to a restored database
        diegod db bind shop-db-2 shop --replace

        # Add a second database
        diegod db bind reports shop --as REPORTS_URL
    """
    from diegod.deploy.apps.database_bindings import bind_database

    async with session.client() as client:
        with cancelled_by_sigterm():
            result = await bind_database(
                session,
                client,
                name,
                app_name(target),
                variable=variable,
                replace=replace,
                with_release_command=not no_release_command,
                allow_5xx=allow_5xx,
            )
    if result is not None:
        print_result(session, result)


@verb(app, "unbind", finds_names=True)
async def unbind(
    session: Session,
    name: NameArgument,
    target: AppArgument = "",
    allow_5xx: Allow5xxOption = False,
) -> None:
    """Remove an app's access to a database.

    The app gets a release without the database's variables, and its role is then disabled. The
    data remains. Also remove the database from `services` in manifest.yml, or the next push binds
    it again.
    """
    from diegod.deploy.apps.database_bindings import unbind_database

    async with session.client() as client:
        with cancelled_by_sigterm():
            result = await unbind_database(
                session, client, name, app_name(target), allow_5xx=allow_5xx
            )
    if result is not None:
        print_result(session, result)
