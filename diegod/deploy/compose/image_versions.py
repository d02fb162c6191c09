"""Decides which version of its image each service runs.

A deployed service keeps the digest that its tag had when it was first deployed, as Docker keeps a
local image. `compose pull` records the tag's new digest in the service's tags, which replaces no
container, and the next `compose up` uses it.
"""

import re
from collections.abc import Collection, Iterable
from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.deploy.compose.deployed import deployed_project, service_of
from diegod.deploy.compose.jobs import last_job_image
from diegod.deploy.lookup.workloads import stored_lrp
from diegod.models.definitions.image_owners import digest_of, visible_names
from diegod.models.definitions.image_reference import (
    DOCKER,
    full_name,
    is_same_image,
    needs_resolving,
    with_digest,
)
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.specs.compose.builds import pull_policy
from diegod.specs.compose.project import ComposeProject
from diegod.specs.compose.service import ComposeService, ImageBuild
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import DesiredLrp

if TYPE_CHECKING:
    from diegod.client import Client

#: The image, with its digest, that `compose pull` has fetched for a service.
PULLED_TAG = "compose.pulled"
_SCHEME = f"{DOCKER}://"
#: The tag of a build is the start of its digest.
_BUILD_TAG = re.compile(r"[0-9a-f]{12}")


def has_tag(service: ComposeService) -> bool:
    """Whether the service names its image by a tag, whose meaning can change."""
    return service.build is None and needs_resolving(service.definition.rootfs)


async def choose_images(
    caller: Caller, client: "Client", project: ComposeProject, *, pull_always: bool
) -> None:
    """Add a digest to the image of each service whose tag is deployed or must be resolved again.

    As with Docker's local image, a job, a one-off container and a new service run the version that
    the project's services run. Otherwise a migration could be newer than the app.
    """
    services = [each for each in project.services if has_tag(each)]
    latest = [x for x in services if pull_always or pull_policy(x) == "always"]
    versions = {
        tag: await caller.patient(client).images.resolve(tag, domain=project.name)
        for tag in sorted({each.definition.rootfs for each in latest})
    }
    if not services:
        return
    deployed = [each.desired_lrp for each in (await deployed_project(client, project.name)).lrps]
    imported = await client.imported_images.list() if not pull_always else []
    selected = {each.name for each in services}
    for service in services:
        tag = service.definition.rootfs
        if tag in versions:
            service.definition.rootfs = versions[tag]
        elif digest := digest_of(imported, full_name(tag.removeprefix(_SCHEME)), [project.name]):
            service.definition.rootfs = with_digest(tag, digest)
        elif lrp := _closest(service, selected, deployed):
            pulled = lrp.definition.metric_tags.get(PULLED_TAG, "")
            is_newer = is_same_image(pulled, tag)
            service.definition.rootfs = pulled if is_newer else lrp.definition.rootfs
        elif pull_policy(service) == "never":
            await _require_import(client, service)


async def _require_import(client: "Client", service: ComposeService) -> None:
    """In a registry, the name of a local image can belong to a stranger."""
    name = service.definition.rootfs.removeprefix(_SCHEME)
    if not digest_of(
        await client.imported_images.list(), full_name(name), [service.around.project]
    ):
        place = service.fields.members["pull_policy"].place
        why = f"{name} is not in the cluster: add it with `diegod image import`, or allow the pull"
        problem = f"{place} {service.path}.pull_policy: {why}"
        raise DeployError(Reason.INVALID_REQUEST, "nothing was stored", [problem])


def _closest(
    service: ComposeService, selected: Collection[str], deployed: Iterable[DesiredLrp]
) -> DesiredLrp | None:
    """Return an LRP with the service's tag: its own, or a selected one, or the last updated."""

    def rank(lrp: DesiredLrp) -> tuple[bool, bool, int]:
        return service_of(lrp) == service.name, service_of(lrp) in selected, lrp.definition_revision

    tag = service.definition.rootfs
    same = (e for e in deployed if not e.removing and is_same_image(e.definition.rootfs, tag))
    return max(same, key=rank, default=None)


async def earlier_builds(
    client: "Client", project: ComposeProject, prefix: str = ""
) -> dict[ImageBuild, str]:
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
        if isinstance(definition, LrpDefinition):
            name = prefix + definition.process_guid
            lrp = await stored_lrp(client, LrpDefinition(process_guid=name, domain=project.name))
            rootfs = lrp.desired_lrp.definition.rootfs if lrp else ""
        else:
            rootfs = await last_job_image(client, project.name, prefix + definition.task_guid)
        if name := rootfs.removeprefix(_SCHEME).partition("@")[0]:
            found[build] = _built_name(build, name) or found[build]
    return found


def _built_name(build: ImageBuild, name: str) -> str:
    """Return the name as `build_images` writes it, or "" if it is not the name of such a build."""
    repository, _, tag = full_name(name).rpartition(":")
    is_built = repository == full_name(build.name).rpartition(":")[0] and _BUILD_TAG.fullmatch(tag)
    return f"{build.name}:{tag}" if is_built else ""
