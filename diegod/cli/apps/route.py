"""`diegod app route`: adds a host name to an app, or removes one."""

from typing import Annotated

import typer

from diegod.cli.apps.group import AppArgument, app
from diegod.cli.record.data_risks import client_for
from diegod.cli.terminal.errors import USAGE, CliError
from diegod.cli.terminal.render import print_rows
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.signals import cancelled_by_sigterm
from diegod.cli.terminal.verbs import verb
from diegod.deploy.apps.naming import app_name
from diegod.views.tables import Column, RecordView

_VIEW: RecordView[str] = RecordView(
    columns=[Column("URL", str)], name=str, form=lambda url: {"url": url}, nothing="no URLs"
)


@verb(app, "route", finds_names=True)
async def route(
    session: Session,
    name: AppArgument = "",
    host: Annotated[str, typer.Argument(metavar="HOST", help="The host name.")] = "",
    remove: Annotated[bool, typer.Option("--rm", help="Remove the host name.")] = False,
) -> None:
    """Add or remove a host name of an app.

    A new host name needs no build and no restart, and gets the allow-list and the password of the
    app's other routes. Pushes and rollbacks retain it. Point its DNS record at a router first, so
    that its certificate can be issued.

    Examples:
        # Add a host name
        diegod app route shop shop.example.com
    """
    from diegod.deploy.apps.host_names import add_host_name, remove_host_name  # slow to import

    if not host and "." not in name:
        raise CliError("specify the host name: diegod app route [APP] HOST", USAGE)
    name, host = (name, host) if host else ("", name)
    change = remove_host_name if remove else add_host_name
    async with client_for(session, "app", app_name(name)) as client:
        with cancelled_by_sigterm():
            print_rows(session, _VIEW, await change(session, client, app_name(name), host))
