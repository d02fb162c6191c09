"""Pulls the newest images of a project's services, and records them for the next deployment."""

from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.deploy.compose.deployed import deployed_project, service_of
from diegod.deploy.compose.image_versions import PULLED_TAG
from diegod.deploy.compose.published_images import prefer_published
from diegod.deploy.compose.selected_project import check_errors, selected_project
from diegod.deploy.images.pulling import pull_on_cells
from diegod.models.definitions.image_reference import is_same_image, without_digest
from diegod.models.errors import DomainError, Reason
from diegod.models.hints.printable import one_line
from diegod.models.lifecycle.dependencies import latest_instances
from diegod.specs.compose.builds import pull_policy
from diegod.specs.compose.files.model import ComposeModel
from diegod.v1.definition_pb2 import LrpDefinition

if TYPE_CHECKING:
    from diegod.client import Client

_CAUSE = "diegod compose pull"
_ATTEMPTS = 3


async def pull_project(
    caller: Caller, model: ComposeModel, *, skip_buildable: bool
) -> tuple[int, list[str]]:
    """Return the number of images, and a message for each pull that failed."""
    selected = selected_project(model)
    check_errors(selected.log, "nothing was pulled")
    failures = []
    async with caller.client() as client:
        if not skip_buildable:
            await prefer_published(caller, client, selected)
        images = dict.fromkeys(
            x.definition.rootfs
            for x in selected.services
            if not x.build and pull_policy(x) != "never"
        )
        deployed = (await deployed_project(client, model.name)).only(model.selected)
        client = caller.patient(client)
        for image in images:
            try:
                version = await _pull(caller, client, image, model.name)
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
                        up = f"{model.options.command} up"
                        caller.note(f"{name} has a new image. Run {up} to deploy it")
    return len(images), failures


async def _pull(caller: Caller, client: "Client", image: str, domain: str) -> str:
    """Return the image with its digest. Raises DomainError if no cell could pull it."""
    version = await client.images.resolve(image, domain=domain)
    replies = await pull_on_cells(caller, client, version, domain=domain)
    if replies and all(each.error for each in replies):
        raise DomainError(Reason.IMAGE_NOT_AVAILABLE, replies[0].error)
    return version


async def _record(client: "Client", guid: str, version: str) -> None:
    """Record the pulled image in an LRP's tags, retrying after a conflict.

    The brain also changes an LRP's revision, for example when it finishes a rollout.
    """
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
