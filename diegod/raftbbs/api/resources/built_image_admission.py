"""Checks that a definition uses only its domain's built images, and may build another one."""

from collections.abc import Iterator

from diegod.models.definitions.built_images import builds_image, built_reference
from diegod.models.errors import Problem
from diegod.models.validation.admission import Definition
from diegod.models.validation.defaults import DEFAULT_DOMAIN
from diegod.raftbbs.core.resources.imported_images import over_built_limit
from diegod.raftbbs.store.state import StateView
from diegod.v1.definition_pb2 import LrpDefinition, TaskDefinition, TaskScheduleDefinition


def involves_built_images(definition: Definition) -> bool:
    return builds_image(definition) or any(built_reference(each) for _, each in _images(definition))


def built_image_problems(state: StateView, definition: Definition) -> Iterator[Problem]:
    domain = definition.domain or DEFAULT_DOMAIN
    for path, rootfs in _images(definition):
        if named := built_reference(rootfs):
            image = state.imported_image(named.digest) if named.digest else None
            if image is None or image.built_domain != domain:
                yield Problem(path, f"domain {domain} has no built image {rootfs}: build it again")
    if builds_image(definition) and (rejection := over_built_limit(state, domain)):
        yield Problem("output_image", rejection.message)


def _images(definition: Definition) -> Iterator[tuple[str, str]]:
    if isinstance(definition, TaskScheduleDefinition):
        yield "task.rootfs", definition.task.rootfs
        for number, step in enumerate(definition.steps):
            yield f"steps[{number}].task.rootfs", step.task.rootfs
    if isinstance(definition, TaskDefinition | LrpDefinition):
        yield "rootfs", definition.rootfs
    if isinstance(definition, TaskDefinition):
        yield "output_image.base", definition.output_image.base
        for number, mount in enumerate(definition.volume_mounts):
            yield f"volume_mounts[{number}].image", mount.image
