"""Assembles the documents of a Compose project after its images are built. Pure."""

import hashlib
from collections.abc import Iterable, Mapping
from copy import deepcopy

from diegod.models.definitions.image_reference import without_digest
from diegod.models.network.reachability import DEFAULT_NETWORK, is_shared
from diegod.models.network.workload_names import guid_of
from diegod.specs.apply_order import Document
from diegod.specs.compose.memory import fallback_limit_mb, set_fixed_limit
from diegod.specs.compose.networking.names import add_alias
from diegod.specs.compose.project import ComposeProject
from diegod.specs.compose.service import ComposeService, ImageBuild
from diegod.v1.definition_pb2 import (
    Dependency,
    DomainDefinition,
    LrpDefinition,
    TaskDefinition,
)

_DIGEST_BYTES = 4


def assembled(
    project: ComposeProject, images: Mapping[ImageBuild, str], *, prefix: str = ""
) -> list[Document]:
    """Return the project's documents. `images` has the name of each build.

    `prefix` precedes the name of each service.
    """
    definitions: dict[str, LrpDefinition | TaskDefinition] = {}
    for service in project.services:
        made = _with_image(service, images)
        if made.container.network_of:
            made.container.network_of = prefix + made.container.network_of
        if isinstance(made, LrpDefinition):
            name, made.process_guid = made.process_guid, prefix + made.process_guid
            add_alias(made, name)
            made.resolve_to_self = True
        else:
            made.task_guid = f"{prefix}{made.task_guid}-{job_digest(made)}"
        definitions[service.name] = made
    guids = {name: guid_of(made) for name, made in definitions.items()}
    for name, made in definitions.items():
        made.depends_on.extend(_renamed(each, guids) for each in project.dependencies.get(name, ()))
    return [DomainDefinition(domain=project.name), *definitions.values()]


def own_networks(networks: Iterable[str]) -> list[str]:
    """Return a service's networks as its file lists them, without the shared ones."""
    own = [each for each in networks if not is_shared(each)]
    return [] if own == [DEFAULT_NETWORK] else own


def job_digest(task: TaskDefinition) -> str:
    """Return the digest in a job's name, which makes each definition run once.

    Domains store it, so a change of this function runs every job again. It excludes the version of
    the image, which is compared separately, and the options for which a job must not run again.
    """
    plain = deepcopy(task)
    plain.rootfs = without_digest(task.rootfs)
    plain.container.ClearField("discard_output")
    plain.container.ClearField("hard_ulimits")
    plain.container.ClearField("oom_score_adj")
    plain.container.ClearField("allow_new_privileges")
    set_fixed_limit(plain, fallback_limit_mb(plain))  # as a new quota does
    if not plain.max_pids:
        plain.ClearField("max_pids")
    plain.networks[:] = own_networks(plain.networks)
    encoded = plain.SerializeToString(deterministic=True)
    return hashlib.blake2b(encoded, digest_size=_DIGEST_BYTES).hexdigest()


def _with_image(
    service: ComposeService, images: Mapping[ImageBuild, str]
) -> LrpDefinition | TaskDefinition:
    made = deepcopy(service.definition)
    if service.build is not None and service.build in images:
        made.rootfs = f"docker://{images[service.build]}"
    return made


def _renamed(dependency: Dependency, guids: Mapping[str, str]) -> Dependency:
    renamed = deepcopy(dependency)
    if dependency.task:
        renamed.task = guids[dependency.task]
    else:
        renamed.lrp = guids[dependency.lrp]
    return renamed
