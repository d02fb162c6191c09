"""The references and manifest annotations of built images, which belong to one domain.

    docker://diegod.invalid/DOMAIN/APP:ARCHITECTURE@sha256:DIGEST

No real registry can have the host diegod.invalid. The path is only for display, and the tag
restricts placement to one architecture. The manifest names the domain, so the digest covers the
domain and every cell can verify it.
"""

import re
from collections.abc import Iterable
from typing import TypeGuard

from diegod.models.definitions.image_reference import RegistryImage, registry_image
from diegod.v1.definition_pb2 import TaskDefinition
from diegod.v1.imported_image_pb2 import ListImportedImagesReply
from diegod.v1.record_pb2 import Task

HOST = "diegod.invalid"
PREFIX = f"docker://{HOST}/"
DOMAIN_ANNOTATION = "diegod.domain"
#: How many of the first layers are those of a base image, which cells unpack only once.
BASE_LAYERS_ANNOTATION = "diegod.base-layers"
#: Set if a cell wrote the only other layer. Cells reject uploads that claim this.
PACKED_ANNOTATION = "diegod.packed-by-cell"

_COMPONENT_CHARS_MAX = 100
#: Architecture of an image -> the values of `Cell.arch` for it, where they differ.
_CELL_ARCHITECTURES = {"arm": "armv6l, armv7l", "386": "i386, i686", "loong64": "loongarch64"}


def builds_image(definition: object) -> TypeGuard[TaskDefinition]:
    return isinstance(definition, TaskDefinition) and definition.HasField("output_image")


def built_rootfs(domain: str, app: str, architecture: str, digest: str) -> str:
    tag = f":{_component(architecture)}" if architecture else ""
    return f"{PREFIX}{_component(domain)}/{_component(app)}{tag}@{digest}"


def built_reference(rootfs: str) -> RegistryImage | None:
    """Parse a rootfs that refers to a built image. Return None for any other rootfs."""
    return registry_image(rootfs) if rootfs.startswith(PREFIX) else None


def platform_constraints(rootfs: str) -> list[str]:
    """Return the placement constraints that a built image implies."""
    image = built_reference(rootfs)
    if image is None or not image.tag:
        return []
    return ["os = linux", f"arch in {_CELL_ARCHITECTURES.get(image.tag, image.tag)}"]


def _component(name: str) -> str:
    return "-".join(re.findall("[a-z0-9]+", name.lower()[:_COMPONENT_CHARS_MAX])) or "image"


def usable_build(
    builds: Iterable[Task], found: ListImportedImagesReply, *, fresh: bool = False
) -> Task | None:
    """Return the newest build that is in progress, or whose image a connected cell stores."""
    cells = {each.cell_id for each in found.cells}
    stored = {each.digest for each in found.images if cells.intersection(each.cell_ids)}
    for task in sorted(builds, key=lambda each: -each.provenance.revision):
        has_image = task.built_image.rpartition("@")[2] in stored
        if task.state in (Task.PENDING, Task.RUNNING) or (has_image and not fresh):
            return task
    return None
