"""`diegod compose stop|start|restart`: control the services without changing their definitions."""

from typing import TYPE_CHECKING, Annotated

import typer

from diegod.cli.compose.group import ProjectFlags, ServicesArgument, app
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import verb
from diegod.deploy.compose.control import start_services, stop_services
from diegod.deploy.compose.deployed import (
    active_part,
    find_project,
    model_of,
)

if TYPE_CHECKING:
    pass


@verb(app, "stop")
async def stop(session: Session, project: ProjectFlags, services: ServicesArgument = None) -> None:
    """Stop services without removing them.

    A service stops before the services that it depends on. Unfinished jobs are cancelled. Files
    that a container wrote outside of its volumes are deleted.
    """
    model = await model_of(session, project.options())
    async with session.client() as client:
        deployed = await find_project(session, client, model, services)
        deployed = deployed if services else active_part(session, deployed, model)
        await stop_services(session, session.patient(client), deployed, "diegod compose stop")


@verb(app, "start")
async def start(session: Session, project: ProjectFlags, services: ServicesArgument = None) -> None:
    """Start stopped services and their dependencies.

    Changes to the Compose file or to mounted files do not take effect: use `up` for that. Jobs do
    not run again.
    """
    await start_services(
        session, await model_of(session, project.options()), services, restart=False
    )


@verb(app, "restart")
async def restart(
    session: Session,
    project: ProjectFlags,
    services: ServicesArgument = None,
    no_deps: Annotated[
        bool,
        typer.Option("--no-deps", help="Do not restart the dependants that set `restart: true`."),
    ] = False,
) -> None:
    """Replace the containers of services with new ones.

    Changes to the Compose file or to mounted files do not take effect: use `up` for that. Jobs do
    not run again.
    """
    await start_services(
        session,
        await model_of(session, project.options()),
        services,
        restart=True,
        with_dependants=not no_deps,
    )
