"""Assembles the documents of a Compose project after its images are built. Pure."""

import hashlib
from collections.abc import Collection, Mapping
from copy import deepcopy
from typing import TypeVar

from diegod.models.network.workload_names import guid_of
from diegod.specs.apply_order import Document
from diegod.specs.compose.names import add_alias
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
    succeeded: Collection[str] = (),
) -> list[Document]:
    """Return the project's documents. `images` has the name of each build.

    `prefix` precedes the name of each service. `scoped_names`: the cluster supports aliases, host
    names, extra hosts and networks. `succeeded` has the names of the project's successful tasks.
    """
    definitions: dict[str, LrpDefinition | TaskDefinition] = {}
    for service in project.services:
        made = _with_image(service, images)
        if made.container.network_of:
            made.container.network_of = prefix + made.container.network_of
        if isinstance(made, LrpDefinition):
            definitions[service.name] = _lrp(made, prefix, scoped_names=scoped_names)
        else:
            plain = _task(_without_scoped_names(made), prefix)
            # An earlier release ignored those fields. An upgrade must not repeat its jobs.
            is_plain = not scoped_names or plain.task_guid in succeeded
            definitions[service.name] = plain if is_plain else _task(made, prefix)
    guids = {name: guid_of(made) for name, made in definitions.items()}
    for name, made in definitions.items():
        made.depends_on.extend(_renamed(each, guids) for each in project.dependencies.get(name, ()))
    return [DomainDefinition(domain=project.name), *definitions.values()]


def _without_scoped_names(definition: _D) -> _D:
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
        return _without_scoped_names(lrp)
    add_alias(lrp, name)
    lrp.resolve_to_self = True
    return lrp


def _task(task: TaskDefinition, prefix: str) -> TaskDefinition:
    """A task runs once for each definition, so its name ends in a digest of that and its domain."""
    encoded = task.SerializeToString(deterministic=True)
    digest = hashlib.blake2b(encoded, digest_size=_DIGEST_BYTES).hexdigest()
    task.task_guid = f"{prefix}{task.task_guid}-{digest}"
    return task


def _with_image(
    service: ComposeService, images: Mapping[ImageBuild, str]
) -> LrpDefinition | TaskDefinition:
    made = deepcopy(service.definition)
    if service.build is not None and service.build in images:
        made.rootfs = f"docker://{images[service.build]}"
    return made


def _renamed(dependency: Dependency, guids: Mapping[str, str]) -> Dependency:
    if dependency.task:
        return Dependency(task=guids[dependency.task], condition=dependency.condition)
    return Dependency(lrp=guids[dependency.lrp], condition=dependency.condition)
