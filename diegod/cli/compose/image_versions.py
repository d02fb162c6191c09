"""Decides which version of its image each service runs.

A deployed service keeps the digest that its tag had when it was first deployed, as Docker keeps a
local image. `compose pull` records the tag's new digest in the service's tags, which replaces no
container, and the next `compose up` uses it.
"""

import re
from enum import Enum
from typing import TYPE_CHECKING

from diegod.cli.record.workloads import stored_lrp
from diegod.cli.terminal.session import Session
from diegod.models.definitions.image_owners import digest_of, visible_names
from diegod.models.definitions.image_reference import (
    DOCKER,
    full_name,
    is_same_image,
    needs_resolving,
    with_digest,
)
from diegod.specs.compose.builds import pull_policy
from diegod.specs.compose.project import ComposeProject
from diegod.specs.compose.service import ComposeService, ImageBuild
from diegod.v1.definition_pb2 import LrpDefinition

if TYPE_CHECKING:
    from diegod.client import Client

#: The image, with its digest, that `compose pull` has fetched for a service.
PULLED_TAG = "compose.pulled"
_SCHEME = f"{DOCKER}://"
#: The tag of a build is the start of its digest.
_BUILD_TAG = re.compile(r"[0-9a-f]{12}")


class ImagePolicy(Enum):
    DEPLOYED = "deployed"  # a deployed service keeps its digest
    PULLED = "pulled"  # it gets a version that was pulled or imported since
    LATEST = "latest"  # each tag is resolved again


def has_tag(service: ComposeService) -> bool:
    """Whether the service names its image by a tag, whose meaning can change."""
    return service.build is None and needs_resolving(service.definition.rootfs)


async def choose_images(
    session: Session, client: "Client", project: ComposeProject, policy: ImagePolicy
) -> None:
    """Add a digest to the image of each service that must not keep its deployed version."""
    services = [each for each in project.services if has_tag(each)]
    versions = {}
    if policy is ImagePolicy.PULLED and services:
        versions = await _newer_versions(client, project.name, services)
    latest = [x for x in services if policy is ImagePolicy.LATEST or pull_policy(x) == "always"]
    for tag in sorted({each.definition.rootfs for each in latest}):
        versions[tag] = await session.patient(client).images.resolve(tag, domain=project.name)
    for each in services:
        each.definition.rootfs = versions.get(each.definition.rootfs, each.definition.rootfs)


async def _newer_versions(
    client: "Client", domain: str, services: list[ComposeService]
) -> dict[str, str]:
    imported = await client.imported_images.list()
    versions = {}
    for service in services:
        tag = service.definition.rootfs
        definition = service.definition
        found = (
            await stored_lrp(client, definition) if isinstance(definition, LrpDefinition) else None
        )
        if found is None:
            continue
        deployed = found.desired_lrp.definition
        digest = digest_of(imported, full_name(tag.removeprefix(_SCHEME)), [domain])
        newer = with_digest(tag, digest) if digest else deployed.metric_tags.get(PULLED_TAG, "")
        if newer != deployed.rootfs and is_same_image(newer, tag):
            versions[tag] = newer
    return versions


async def earlier_builds(client: "Client", project: ComposeProject) -> dict[ImageBuild, str]:
    """Return the image to use instead of building, for each build that has one in the cluster.

    It is the newer of the last build and an image that was imported under the name in the file.
    """
    if not project.builds:
        return {}
    images = sorted(await client.imported_images.list(), key=lambda e: e.since.ToNanoseconds())
    named = [(name, each.digest) for each in images for name in visible_names(each, [project.name])]
    found = {}
    for service in project.services:
        if service.build is None:
            continue
        for name, digest in named:
            if _SCHEME + name == service.definition.rootfs:
                found[service.build] = f"{name}@{digest}"
            elif built := _built_name(service.build, name):
                found[service.build] = built
    for service in project.services:  # after a change was undone, an earlier image runs again
        build, definition = service.build, service.definition
        if build is None or build not in found or "@" in found[build]:
            continue
        if isinstance(definition, LrpDefinition) and (lrp := await stored_lrp(client, definition)):
            name = lrp.desired_lrp.definition.rootfs.removeprefix(_SCHEME).partition("@")[0]
            found[build] = _built_name(build, name) or found[build]
    return found


def _built_name(build: ImageBuild, name: str) -> str:
    """Return the name as `build_images` writes it, or "" if it is not the name of such a build."""
    repository, _, tag = full_name(name).rpartition(":")
    is_built = repository == full_name(build.name).rpartition(":")[0] and _BUILD_TAG.fullmatch(tag)
    return f"{build.name}:{tag}" if is_built else ""
