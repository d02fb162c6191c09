"""`diegod compose down`: removes a project's services and, with -v, its volumes."""

from typing import Annotated

import typer

from diegod.cli.compose.group import ProjectFlags, ServicesArgument, app
from diegod.cli.terminal.asking import YesOption, is_agreed
from diegod.cli.terminal.errors import FAILED
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import verb
from diegod.deploy.compose.deployed import (
    active_part,
    find_project,
    model_of,
)
from diegod.deploy.compose.removal import DOWN_CAUSE, remove_services
from diegod.deploy.compose.storage.volume_removal import (
    VolumeRemoval,
    remove_volumes,
    volume_removal,
)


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
            help="Also delete the services' named and anonymous volumes, with a week to undo it.",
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
    model = await model_of(session, project.options())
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
        await remove_services(session, client, removed, services or ())
        await remove_volumes(session, client, data.volumes, DOWN_CAUSE)
    return 0
