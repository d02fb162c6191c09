"""`diegod compose down`: removes a project's services and, with -v, its volumes."""

import asyncio
from collections.abc import Sequence
from typing import TYPE_CHECKING, Annotated

import typer

from diegod.cli.compose.control import cancel_tasks
from diegod.cli.compose.deployed import (
    DeployedProject,
    active_part,
    find_project,
    model_of,
    service_of,
)
from diegod.cli.compose.group import ProjectFlags, ServicesArgument, app
from diegod.cli.compose.jobs import forget_jobs
from diegod.cli.compose.volume_removal import VolumeRemoval, remove_volumes, volume_removal
from diegod.cli.lrp.watch import wait_until_gone
from diegod.cli.record.workloads import or_none
from diegod.cli.terminal.asking import YesOption, is_agreed
from diegod.cli.terminal.errors import FAILED
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import verb
from diegod.models.network.route_option_text import options_summary
from diegod.models.network.workload_names import name_of

if TYPE_CHECKING:
    from diegod.client import Client

_CAUSE = "diegod compose down"


@verb(app, "down")
async def down(
    session: Session,
    project: ProjectFlags,
    services: ServicesArgument = None,
    volumes: Annotated[
        bool,
        typer.Option(
            "-v",
            "--volumes",
            help="Also delete the services' named and anonymous volumes, with their data.",
        ),
    ] = False,
    remove_orphans: Annotated[
        bool,
        typer.Option("--remove-orphans", help="Also remove the services that are not in the file."),
    ] = False,
    dry_run: Annotated[
        bool, typer.Option("--dry-run", help="Show the changes without making them.")
    ] = False,
    yes: YesOption = False,
) -> int:
    """Stop and remove the project's services.

    Volumes are kept, and the next `up` runs the jobs again. With -v, the command asks for
    confirmation on a terminal. It never deletes external volumes, backups, host directories, or
    the volumes that replace directories next to the Compose file.

    Examples:
        # Remove the project and its data
        diegod compose down -v
    """
    model = await model_of(session, project)
    async with session.client() as client:
        found = await find_project(session, client, model, services)
        client = session.patient(client)
        removed = found
        if not services:
            removed = active_part(session, found, model, with_orphans=remove_orphans)
        data = VolumeRemoval()
        if volumes:
            data = await volume_removal(client, model, removed, services or ())
        for line in (*data.kept, *data.warnings):
            session.say(line)
        if dry_run:
            for name in removed.services:
                print(f"service {name}: remove")
            for name in data.volumes:
                print(f"volume {name}: delete")
            return 0
        question = f"Delete the volumes {', '.join(data.volumes)} and their data?"
        if data.volumes and not is_agreed(question, yes=yes):
            session.say("nothing was removed")
            return FAILED
        if not removed.services:
            session.say(f"project {model.name} has no services to remove")
        await _remove(session, client, removed, services or ())
        await remove_volumes(session, client, data.volumes, _CAUSE)
    return 0


async def _remove(
    session: Session, client: "Client", deployed: DeployedProject, services: Sequence[str]
) -> None:
    await cancel_tasks(session, client, deployed.tasks, _CAUSE)
    for group in reversed([*deployed.graph.groups()]):
        for lrp in group:
            await client.lrps.remove(lrp.process_guid, cause=_CAUSE)
            for route in lrp.routes.http:
                options = ", ".join(options_summary(route))
                also = f", with its options: {options}" if options else ""
                session.say(f"{name_of(lrp)}: the route for {route.hostname} is removed{also}")
        await asyncio.gather(
            *(wait_until_gone(session, client, lrp, removed=True) for lrp in group)
        )
    await forget_jobs(client, deployed.name, services, _CAUSE)
    for task in deployed.tasks:
        await or_none(client.tasks.delete(task.task_guid, _CAUSE))
        session.say(f"task {name_of(task)} of service {service_of(task)} is removed")
