"""Uses the image of a service that has both `image` and `build`, as Compose does if it can."""

import re
from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.deploy.compose.deployed import deployed_project
from diegod.deploy.compose.image_versions import earlier_builds
from diegod.models.definitions.image_reference import is_same_image
from diegod.models.errors import DomainError, Reason
from diegod.specs.compose.builds import pull_policy
from diegod.specs.compose.project import ComposeProject
from diegod.specs.compose.service import ComposeService

if TYPE_CHECKING:
    from diegod.client import Client

#: The tag of an image that a deployment has built.
_BUILT = re.compile(r".*:[0-9a-f]{12}(@.*)?")


async def prefer_published(caller: Caller, client: "Client", project: ComposeProject) -> None:
    """Drop each build whose image is available. An image that was built before is built again."""
    earlier = await earlier_builds(client, project)
    for build in project.builds:
        services = [each for each in project.services if each.build == build]
        owner = next((each for each in services if each.fields.get("build")), services[0])
        policy = pull_policy(owner)
        if not owner.fields.get("image") or policy in ("build", "never"):
            continue
        if policy != "always" and _BUILT.fullmatch(earlier.get(build, "")):
            continue
        if await _is_available(caller, client, owner):
            caller.note(f"{owner.name}: using its image; `up --build` builds it instead")
            for each in services:
                each.build = None


async def _is_available(caller: Caller, client: "Client", service: ComposeService) -> bool:
    """Whether the image is available.

    A deployed image always is, so that an outage of the registry does not start a build.
    """
    definition = service.definition
    deployed = (await deployed_project(client, definition.domain)).only([service.name])
    if any(
        is_same_image(e.desired_lrp.definition.rootfs, definition.rootfs) for e in deployed.lrps
    ):
        return True
    try:
        await caller.patient(client).images.resolve(definition.rootfs, domain=definition.domain)
    except DomainError as error:
        if error.reason is not Reason.IMAGE_NOT_AVAILABLE:
            raise
        caller.note(f"{service.name}: its image cannot be pulled, so it must be built")
        return False
    return True
