"""`diegod compose pull`: fetches the newest image of each tag. `image_versions.py` explains how."""

from typing import TYPE_CHECKING, Annotated

import typer

from diegod.cli.compose.group import ProjectFlags, ServicesArgument, app
from diegod.cli.terminal.errors import FAILED, CliError
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import verb
from diegod.deploy.compose.pulling import pull_project
from diegod.deploy.compose.selected_project import loaded_model

if TYPE_CHECKING:
    pass


@verb(app, "pull")
async def pull(
    session: Session,
    project: ProjectFlags,
    services: ServicesArgument = None,
    include_deps: Annotated[
        bool, typer.Option("--include-deps", help="Also pull the images of their dependencies.")
    ] = False,
    ignore_failures: Annotated[
        bool,
        typer.Option("--ignore-pull-failures", help="Exit with status 0 even if a pull fails."),
    ] = False,
    ignore_buildable: Annotated[bool, typer.Option("--ignore-buildable", hidden=True)] = False,
) -> None:
    """Pull the newest images of the project's services.

    The cells fetch the images, and the containers keep running. The next `up` replaces the
    containers whose images have changed. Images that `up` builds are skipped.
    """
    model = await loaded_model(session, project.options(services, with_dependencies=include_deps))
    count, failures = await pull_project(session, model, skip_buildable=ignore_buildable)
    if failures and not ignore_failures:
        raise CliError(f"{len(failures)} of {count} pulls failed", FAILED, failures)
    for line in failures:
        session.say(line)
