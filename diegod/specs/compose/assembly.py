"""Assembles the documents of a Compose project after its images are built. Pure."""

import hashlib
from collections.abc import Iterable, Mapping
from copy import deepcopy
from typing import TypeVar

from diegod.models.definitions.image_reference import without_digest
from diegod.models.network.reachability import DEFAULT_NETWORK, is_shared
from diegod.models.network.workload_names import guid_of
from diegod.specs.apply_order import Document
from diegod.specs.compose.compatibility.earlier_lifecycle import remove_newer_fields
from diegod.specs.compose.networking.names import add_alias
from diegod.specs.compose.project import ComposeProject
from diegod.specs.compose.service import ComposeService, ImageBuild
from diegod.v1.definition_pb2 import (
    Dependency,
    DomainDefinition,
    LrpDefinition,
    TaskDefinition,
)

_D = TypeVar("_D", LrpDefinition, TaskDefinition)

_DIGEST_BYTES = 4


def assembled(
    project: ComposeProject,
    images: Mapping[ImageBuild, str],
    *,
    prefix: str = "",
    scoped_names: bool = True,
) -> list[Document]:
    """Return the project's documents. `images` has the name of each build.

    `prefix` precedes the name of each service. `scoped_names`: the cluster supports aliases, host
    names, extra hosts and networks.
    """
    definitions: dict[str, LrpDefinition | TaskDefinition] = {}
    for service in project.services:
        made = _with_image(service, images)
        if made.container.network_of:
            made.container.network_of = prefix + made.container.network_of
        if isinstance(made, LrpDefinition):
            definitions[service.name] = _lrp(made, prefix, scoped_names=scoped_names)
        else:
            definitions[service.name] = _task(made, prefix, scoped_names=scoped_names)
    guids = {name: guid_of(made) for name, made in definitions.items()}
    for name, made in definitions.items():
        made.depends_on.extend(_renamed(each, guids) for each in project.dependencies.get(name, ()))
    return [DomainDefinition(domain=project.name), *definitions.values()]


def without_scoped_names(definition: _D) -> _D:
    """Return a copy without the fields that an earlier release ignores."""
    plain = deepcopy(definition)
    plain.hostname = ""
    del plain.extra_hosts[:], plain.networks[:]
    if isinstance(plain, LrpDefinition):
        del plain.aliases[:]
    return plain


def _lrp(lrp: LrpDefinition, prefix: str, *, scoped_names: bool) -> LrpDefinition:
    name, lrp.process_guid = lrp.process_guid, prefix + lrp.process_guid
    if not scoped_names:
        return without_scoped_names(lrp)
    add_alias(lrp, name)
    lrp.resolve_to_self = True
    return lrp


def _task(task: TaskDefinition, prefix: str, *, scoped_names: bool) -> TaskDefinition:
    """Append a digest of the definition to a job's name, so that each definition runs once.

    The digest does not depend on the version of the image, which is compared separately.
    """
    unpinned = deepcopy(task)
    unpinned.rootfs = without_digest(task.rootfs)
    remove_newer_fields(unpinned)  # a job must not run again after an upgrade or a new quota
    task.task_guid = f"{prefix}{task.task_guid}-{job_digest(unpinned)}"
    return task if scoped_names else without_scoped_names(task)


def own_networks(networks: Iterable[str]) -> list[str]:
    """Return a service's networks as its file lists them, without the shared ones."""
    own = [each for each in networks if not is_shared(each)]
    return [] if own == [DEFAULT_NETWORK] else own


def job_digest(task: TaskDefinition) -> str:
    """Return a job's digest.

    It excludes default limits, which vary with the release and the domain's quota.
    """
    plain = deepcopy(task)
    plain.container.ClearField("discard_output")  # a job must not run again for this
    remove_newer_fields(plain)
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
