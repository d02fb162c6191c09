"""Pulls the newest images of a project's services, and records them for the next deployment."""

from typing import TYPE_CHECKING

from diegod.cli.terminal.session import Session
from diegod.deploy.compose.image_versions import PULLED_TAG
from diegod.deploy.images.pulling import pull_on_cells
from diegod.models.definitions.image_reference import is_same_image, without_digest
from diegod.models.errors import DomainError, Reason
from diegod.models.lifecycle.dependencies import latest_instances
from diegod.v1.definition_pb2 import LrpDefinition

if TYPE_CHECKING:
    from diegod.client import Client

_CAUSE = "diegod compose pull"
_ATTEMPTS = 3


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
