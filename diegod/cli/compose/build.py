"""`diegod compose build`: builds a project's images and imports them, without deploying."""

from dataclasses import replace
from typing import Annotated

import typer

from diegod.cli.compose.group import ProjectFlags, ServicesArgument, app
from diegod.cli.definition.flags import environment
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import verb
from diegod.deploy.compose.project_parts import build_images, import_images
from diegod.deploy.compose.selected_project import check_errors, loaded_model, selected_project


@verb(app, "build")
async def build(
    session: Session,
    project: ProjectFlags,
    services: ServicesArgument = None,
    build_arg: Annotated[
        list[str] | None,
        typer.Option(
            "--build-arg", metavar="NAME=VALUE", help="Set a build-time variable (repeatable)."
        ),
    ] = None,
    no_cache: Annotated[bool, typer.Option("--no-cache", help="Do not use cached layers.")] = False,
    pull: Annotated[bool, typer.Option("--pull", help="Pull newer base images.")] = False,
) -> None:
    """Build the images of the project's services.

    The images are built on this machine and imported into the cluster. The containers keep
    running. `up --no-build` deploys exactly these images; plain `up` builds again from the cache.
    """
    model = await loaded_model(session, project.options(services, with_dependencies=False))
    selected = selected_project(model)
    check_errors(selected.log, "nothing was built")
    given = environment(build_arg or [], [], session.environ, session.say, "--build-arg")
    builds = [
        replace(
            each,
            arguments=tuple((dict(each.arguments) | given).items()),
            flags=(*each.flags, ("no-cache", "true")) if no_cache else each.flags,
            pulls=each.pulls or pull,
        )
        for each in selected.builds
    ]
    if not builds:
        session.say("no selected service has a `build` section")
        return
    async with session.client() as client:
        built = await build_images(session, client, builds)
        await import_images(session, client, built.values(), model.name, "diegod compose build")
    for name, _ in built.values():
        session.status(name, "is built", is_over=True)
