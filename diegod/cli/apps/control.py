"""`diegod app restart`, `app stop` and `app start`."""

from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, Annotated

import typer

from diegod.cli.apps.group import AppArgument, app
from diegod.cli.record.data_risks import client_for
from diegod.cli.terminal.render import print_row
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.signals import cancelled_by_sigterm
from diegod.cli.terminal.verbs import verb
from diegod.deploy.apps.control import restart_app, start_app, stop_app
from diegod.deploy.apps.naming import app_name
from diegod.deploy.lookup.apps import find_app, processes
from diegod.views.app_summary import AppSummary
from diegod.views.tables import RecordView

if TYPE_CHECKING:
    from diegod.client import Client

ProcessOption = Annotated[
    str, typer.Option("--process", metavar="TYPE", help="Only this process type (default: all).")
]
_VIEW: RecordView[AppSummary] = RecordView([], name=lambda row: row.app.name, form=AppSummary.form)


@verb(app, "restart", finds_names=True)
async def restart(session: Session, name: AppArgument = "", process: ProcessOption = "") -> None:
    """Replace an app's instances without downtime.

    The new instances get the current values of secrets. No release is created, and the release
    command does not run.

    The old instances serve until the new ones are ready. With a volume, an old instance stops
    first, and the router holds its requests meanwhile.

    Examples:
        # Apply a changed secret
        diegod secret set db url=@url.txt
        diegod app restart shop
    """
    await _run(session, restart_app, name, process)


@verb(app, "stop", finds_names=True)
async def stop(session: Session, name: AppArgument = "", process: ProcessOption = "") -> None:
    """Stop an app's instances, and retain its settings.

    The app stays stopped until `diegod app start`, also after a push.

    Examples:
        # Pause the workers during a migration
        diegod app stop shop --process worker
    """
    await _run(session, stop_app, name, process)


@verb(app, "start", finds_names=True)
async def start(session: Session, name: AppArgument = "", process: ProcessOption = "") -> None:
    """Start a stopped app, with its previous numbers of instances.

    Examples:
        # Start all process types
        diegod app start shop
    """
    await _run(session, start_app, name, process)


async def _run(
    session: Session,
    action: Callable[[Session, "Client", str, str], Awaitable[None]],
    given: str,
    process: str,
) -> None:
    name = app_name(given)
    async with client_for(session, "app", name) as client:
        with cancelled_by_sigterm():
            await action(session, client, name, process)
        if session.output not in (Output.TABLE, Output.WIDE):
            found, ingress = await find_app(client, name), await client.ingress.get()
            summary = AppSummary(found.app, processes(found.lrps), ingress, session.clock.wall())
            print_row(session, _VIEW, summary)
