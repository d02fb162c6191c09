"""Removes the mount and host options that a cluster does not support during its upgrade.

A BBS of an earlier release would store them, and place the service on a cell that ignores them.
"""

from collections.abc import Iterator
from typing import TYPE_CHECKING

from diegod.models.definitions import features
from diegod.models.network.name_support import format_obstacle
from diegod.models.validation.admission import Work
from diegod.specs.compose.conversion_report import Conversion
from diegod.specs.compose.project import ComposeProject

if TYPE_CHECKING:
    from diegod.client import Client

_FEATURES = {features.SUBPATHS, features.MOUNT_OPTIONS, features.HOST_OPTIONS}


async def remove_unsupported_options(client: "Client", project: ComposeProject) -> None:
    """The services then run as under the earlier release, and the report lists what they lack."""
    services = [s for s in project.services if _FEATURES & {*features.used_by(s.definition)}]
    why = format_obstacle((await client.bbs_status()).cluster_format) if services else ""
    for service in services if why else ():
        if removed := ", ".join(dict.fromkeys(_remove(service.definition))):
            explanation = f"is deployed without {removed}, because {why}"
            place, path = service.fields.place, service.path
            service.log.add(place, path, Conversion.LEFT_OUT, explanation, breaking=True)


def _remove(definition: Work) -> Iterator[str]:
    """Yield the name of each option that it removes and that the file has set."""
    options, mounts = definition.container, definition.volume_mounts
    for name in ("privileged", "devices", "sysctls"):
        if getattr(options, name):
            options.ClearField(name)
            yield name
    if not options.ByteSize():
        definition.ClearField("container")
    for number in reversed(range(len(mounts))):
        mount = mounts[number]
        if mount.subpath:
            mount.subpath, mount.create_subpath = "", False
            yield "subpath"
        if mount.HasField("tmpfs") and (mount.read_only or mount.tmpfs.uid or mount.tmpfs.gid):
            mount.read_only, mount.tmpfs.uid, mount.tmpfs.gid = False, 0, 0
            yield "the tmpfs options uid, gid and ro"
        mount.no_copy = False
        if mount.ephemeral:
            del mounts[number]
            yield "nested anonymous volumes"
