"""`diegod db bind` and `diegod db unbind`: add and remove a workload's access to a database."""

from typing import Annotated

import typer

from diegod.cli.apps.config_flags import Allow5xxOption, SkipReleaseOption
from diegod.cli.apps.result import print_result
from diegod.cli.db.group import NameArgument, ReadOnlyOption, app
from diegod.cli.db.output import print_result as print_database
from diegod.cli.record.data_risks import client_for
from diegod.cli.terminal.errors import USAGE, CliError
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.signals import cancelled_by_sigterm
from diegod.cli.terminal.verbs import verb
from diegod.deploy.apps.naming import app_name

TargetArgument = Annotated[
    str,
    typer.Argument(
        metavar="[APP]",
        help="An app, an LRP, a Compose service or a schedule; or lrp:NAME or task:NAME, which "
        "need not exist yet (default: the app of the current directory).",
    ),
]


@verb(app, "bind", finds_names=True, common="--as --scheme --replace --read-only --from -d")
async def bind(
    session: Session,
    name: NameArgument,
    target: TargetArgument = "",
    variable: Annotated[
        str,
        typer.Option(
            "--as",
            metavar="VARIABLE",
            help="Variable for the URL (default: DATABASE_URL, or REDIS_URL for Valkey).",
        ),
    ] = "",
    scheme: Annotated[
        str,
        typer.Option(
            "--scheme",
            metavar="SCHEME",
            help="Scheme of the URL: postgresql or postgres, mysql or mariadb (default: the "
            "present one, or the first).",
        ),
    ] = "",
    replace: Annotated[
        bool,
        typer.Option("--replace", help="Replace the variable's present value, secret or binding."),
    ] = False,
    read_only: ReadOnlyOption = False,
    old: Annotated[
        str, typer.Option("--from", metavar="OLD", help="Move all bindings of the database OLD.")
    ] = "",
    no_release_command: SkipReleaseOption = False,
    allow_5xx: Allow5xxOption = False,
) -> None:
    """Give an app, service or task access to a database.

    It gets its own role, and is restarted with the database's URL. An app's release command runs
    first. For a new app, use `diegod push --db NAME`.

    Examples:
        # Set DATABASE_URL
        diegod db bind shop-db shop

        # Switch all workloads to a restored database
        diegod db bind shop-db-2 --from shop-db

        # Add a second database
        diegod db bind reports shop --as REPORTS_URL

        # For an app that accepts only postgres://
        diegod db bind shop-db shop --scheme postgres

        # Let a task read the data
        diegod db bind shop-db task:report --read-only
    """
    from diegod.deploy.apps.database_bindings import BindOptions
    from diegod.deploy.bindings.moving import move_bindings
    from diegod.deploy.bindings.targets import bind_database

    if old and (target or variable or scheme or read_only):
        why = "--from moves all bindings as they are, without APP, --as, --scheme or --read-only"
        raise CliError(f"{why}. To move one: diegod db bind {name} APP --replace", USAGE)
    options = BindOptions(
        variable=variable,
        scheme=scheme,
        is_read_only=read_only,
        replace=replace,
        with_release_command=not no_release_command,
        allow_5xx=allow_5xx,
    )
    async with client_for(session, "database", name) as client:
        with cancelled_by_sigterm():
            if old:
                moved = ", ".join(await move_bindings(session, client, old, name, options))
                session.say(f"moved to {name}: {moved}" if moved else f"{old} has no bindings")
                await print_database(session, client, name)
                return
            result = await bind_database(session, client, name, app_name(target), options)
    if result is not None:
        print_result(session, result)


@verb(app, "unbind", finds_names=True)
async def unbind(
    session: Session,
    name: NameArgument,
    target: TargetArgument = "",
    allow_5xx: Allow5xxOption = False,
) -> None:
    """Remove a workload's access to a database.

    It is restarted without the database's variables, and its role is then disabled. The data
    remains. For an app, also remove the database from `services` in manifest.yml, or the next
    push binds it again.
    """
    from diegod.deploy.bindings.targets import unbind_database

    async with client_for(session, "database", name) as client:
        with cancelled_by_sigterm():
            result = await unbind_database(
                session, client, name, app_name(target), allow_5xx=allow_5xx
            )
    if result is not None:
        print_result(session, result)
