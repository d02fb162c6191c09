"""`diegod compose pull`: fetches the newest image of each tag. `image_versions.py` explains how."""

from typing import TYPE_CHECKING, Annotated

import typer

from diegod.cli.compose.deployed import deployed_project, service_of
from diegod.cli.compose.group import ProjectFlags, ServicesArgument, app
from diegod.cli.compose.image_versions import PULLED_TAG
from diegod.cli.compose.published_images import prefer_published
from diegod.cli.compose.selected_project import check_errors, loaded_model, selected_project
from diegod.cli.image.pulling import pull_on_cells
from diegod.cli.terminal.errors import FAILED, CliError, one_line
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import verb
from diegod.models.definitions.image_reference import is_same_image, without_digest
from diegod.models.errors import DomainError, Reason
from diegod.models.lifecycle.dependencies import latest_instances
from diegod.v1.definition_pb2 import LrpDefinition

if TYPE_CHECKING:
    from diegod.client import Client

_CAUSE = "diegod compose pull"
_ATTEMPTS = 3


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


async def _pull(session: Session, client: "Client", image: str, domain: str) -> str:
    """Return the image with its digest. Raises DomainError if no cell could pull it."""
    version = await client.images.resolve(image, domain=domain)
    replies = await pull_on_cells(session, client, version, domain=domain)
    if replies and all(each.error for each in replies):
        raise DomainError(Reason.IMAGE_NOT_AVAILABLE, replies[0].error)
    return version


async def _record(client: "Client", guid: str, version: str) -> None:
    """The brain also changes an LRP's revision, for example when it finishes a rollout."""
    for attempts_left in reversed(range(_ATTEMPTS)):
        lrp = (await client.lrps.get(guid)).desired_lrp
        if lrp.removing or not is_same_image(lrp.definition.rootfs, without_digest(version)):
            return
        definition = LrpDefinition()
        definition.CopyFrom(lrp.definition)
        definition.metric_tags.pop(PULLED_TAG, None)
        if version != definition.rootfs:
            definition.metric_tags[PULLED_TAG] = version
        if definition == lrp.definition:
            return
        definition.instances = latest_instances(lrp)
        try:
            await client.lrps.desire(
                definition, expected_revision=lrp.provenance.revision, cause=_CAUSE
            )
        except DomainError as error:
            if error.reason is not Reason.RESOURCE_CONFLICT or not attempts_left:
                raise
        else:
            return
