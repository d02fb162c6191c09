"""`diegod app rollback`: restores the image and the configuration of an earlier release."""

import re
from typing import Annotated

import typer

from diegod.cli.apps.group import AppArgument, app
from diegod.cli.apps.result import print_result
from diegod.cli.record.data_risks import client_for
from diegod.cli.terminal.errors import USAGE, CliError
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.signals import cancelled_by_sigterm
from diegod.cli.terminal.verbs import verb
from diegod.deploy.apps.changes import roll_back
from diegod.deploy.apps.naming import app_name


@verb(app, "rollback", finds_names=True)
async def rollback(
    session: Session,
    name: AppArgument = "",
    to: Annotated[
        str,
        typer.Option(
            "--to",
            metavar="RELEASE",
            help="Release to restore, such as 12 or v12 (default: the one that served last).",
        ),
    ] = "",
) -> None:
    """Restore an earlier release, without a build.

    Its image, variables and process types are rolled out as a new release. The release command
    does not run, and migrations are not undone: it names the release commands that have run since,
    and how to restore the data. The app retains its host names, route options, database bindings,
    volumes, schedules and numbers of instances.

    Examples:
        # Undo the last push or change of variables
        diegod app rollback shop

        # Restore a specific release
        diegod app releases shop
        diegod app rollback shop --to 12
    """
    if to and not re.fullmatch("v?[0-9]{1,9}", to):
        raise CliError(f'--to: "{to}" is not the number of a release, such as 12', USAGE)
    name, number = app_name(name), int(to.lstrip("v")) if to else None
    async with client_for(session, "app", name) as client:
        with cancelled_by_sigterm():
            print_result(session, await roll_back(session, client, name, number))
