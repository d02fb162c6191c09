"""Gives one container the defaults of `docker run`: its name, its limits and its volumes."""

import re
from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.deploy.compose.storage.image_volumes import slow_read_reported
from diegod.models.definitions.container_data import automatic_name, discards_data, unmounted_data
from diegod.models.definitions.image_reference import is_image, without_digest
from diegod.models.network.workload_names import name_of
from diegod.models.validation.admission import Work
from diegod.models.validation.volume_options import DEFAULT_VOLUME_MB
from diegod.specs.compose.memory import FALLBACK_LIMIT_MB, RESERVED_MB
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import DesiredLrp

if TYPE_CHECKING:
    from diegod.client import Client

_STEM_CHARS_MAX = 40


def generated_name(image: str, suffix: str) -> str:
    """Return a name such as `nginx-3fa912c4`."""
    last = without_digest(image).removeprefix("preloaded:").rpartition("/")[2].partition(":")[0]
    stem = re.sub(r"[^a-zA-Z0-9_-]+", "-", last)[:_STEM_CHARS_MAX].strip("-")
    return f"{stem or 'run'}-{suffix}"


async def set_default_limits(client: "Client", definition: Work) -> None:
    """Set default limits. As in Compose, memory is unlimited unless the domain has a quota."""
    definition.max_pids = 0
    if definition.memory_mb:
        return
    if (await client.domains.quota(definition.domain)).memory_mb:
        definition.memory_mb = FALLBACK_LIMIT_MB
    else:
        definition.memory_mb, definition.container.memory_limit_mb = RESERVED_MB, 0


async def create_missing_volumes(
    caller: Caller, client: "Client", definition: Work, cause: str
) -> None:
    names = {each.volume for each in definition.volume_mounts} - {""}
    known = {each.volume.name for each in await client.volumes.list()} if names else set()
    for name in sorted(names - known):
        await client.volumes.create(name, DEFAULT_VOLUME_MB, domain=definition.domain, cause=cause)
        caller.note(f"volume {name} is created")


async def add_image_volumes(
    caller: Caller, client: "Client", lrp: LrpDefinition, suffix: str
) -> None:
    """Give each instance a volume for each `VOLUME` of the image. As in Docker, they are new.

    Raises DomainError if the image is not available, so that no service is stored for a typo.
    """
    for path in await _unsaved_paths(caller, client, lrp):
        name = automatic_name(suffix, lrp.process_guid[:_STEM_CHARS_MAX], path)
        lrp.volume_mounts.add(volume=name, path=path, per_instance=True)
        caller.note(f"the image's VOLUME {path} is stored in volume {name}")


async def warn_of_unsaved_data(caller: Caller, client: "Client", stored: DesiredLrp) -> None:
    """Warn about each `VOLUME` of the image whose data a restart would lose."""
    if not is_image((lrp := stored.definition).rootfs):
        return
    rows = await client.lrps.instances(process_guid=stored.process_guid)
    cell_id = max((each.cell_id for each in rows), default="")  # that cell has the image
    for path in await _unsaved_paths(caller, client, lrp, cell_id):
        caller.warn(
            f"warning: the image stores data in {path}, which is deleted whenever the container is "
            f"replaced, also after a crash. To retain it, add -v {name_of(stored)}-data:{path}"
        )


async def _unsaved_paths(
    caller: Caller, client: "Client", lrp: LrpDefinition, cell_id: str = ""
) -> list[str]:
    if not is_image(lrp.rootfs):
        return []
    with slow_read_reported(caller, lrp.process_guid):
        images = caller.patient(client).images
        declared = await images.volumes(lrp.rootfs, domain=lrp.domain, cell_id=cell_id)
    is_discarded = discards_data(lrp.environment_variables)
    return [] if is_discarded else unmounted_data(declared, lrp.volume_mounts)
