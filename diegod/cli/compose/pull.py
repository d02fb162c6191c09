"""`diegod compose pull`: fetches the newest image of each tag. `image_versions.py` explains how."""

from typing import TYPE_CHECKING, Annotated

import typer

from diegod.cli.compose.group import ProjectFlags, ServicesArgument, app
from diegod.cli.terminal.errors import FAILED, CliError
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import verb
from diegod.deploy.compose.deployed import deployed_project, service_of
from diegod.deploy.compose.published_images import prefer_published
from diegod.deploy.compose.pulling import _pull, _record
from diegod.deploy.compose.selected_project import check_errors, loaded_model, selected_project
from diegod.models.definitions.image_reference import is_same_image
from diegod.models.errors import DomainError, Reason
from diegod.models.hints.printable import one_line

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
    selected = selected_project(model)
    check_errors(selected.log, "nothing was pulled")
    failures = []
    async with session.client() as client:
        if not ignore_buildable:
            await prefer_published(session, client, selected)
        images = dict.fromkeys(x.definition.rootfs for x in selected.services if not x.build)
        deployed = (await deployed_project(client, model.name)).only(model.selected)
        client = session.patient(client)
        for image in images:
            try:
                version = await _pull(session, client, image, model.name)
            except DomainError as error:
                if error.reason is not Reason.IMAGE_NOT_AVAILABLE:
                    raise
                failures.append(one_line(error.message))
                continue
            for lrp in (each.desired_lrp for each in deployed.lrps):
                if is_same_image(lrp.definition.rootfs, image):
                    await _record(client, lrp.process_guid, version)
                    if version != lrp.definition.rootfs:
                        name = service_of(lrp)
                        session.say(f"{name} has a new image. Run diegod compose up to deploy it")
    if failures and not ignore_failures:
        raise CliError(f"{len(failures)} of {len(images)} pulls failed", FAILED, failures)
    for line in failures:
        session.say(line)
