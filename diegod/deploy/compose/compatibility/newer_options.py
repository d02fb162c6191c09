"""Removes the mount and host options that a cluster does not support during its upgrade.

A BBS of an earlier release would store them, and place the service on a cell that ignores them.
"""

from typing import TYPE_CHECKING

from diegod.models.definitions import features
from diegod.models.definitions.field_formats import DISCARDED_OUTPUT
from diegod.models.network.name_support import format_obstacle
from diegod.specs.compose.compatibility.earlier_options import remove_newer_options
from diegod.specs.compose.conversion_report import Conversion
from diegod.specs.compose.project import ComposeProject

if TYPE_CHECKING:
    from diegod.client import Client

_FEATURES = {features.SUBPATHS, features.MOUNT_OPTIONS, features.HOST_OPTIONS}


async def remove_unsupported_options(client: "Client", project: ComposeProject) -> None:
    """Remove and report the options. The services then run as under the earlier release."""
    await _remove_discard_output(client, project)
    services = [s for s in project.services if _FEATURES & {*features.used_by(s.definition)}]
    why = format_obstacle((await client.bbs_status()).cluster_format) if services else ""
    for service in services if why else ():
        if removed := ", ".join(remove_newer_options(service.definition)):
            explanation = f"is deployed without {removed}, because {why}"
            place, path = service.fields.place, service.path
            service.log.add(place, path, Conversion.LEFT_OUT, explanation, breaking=True)


async def _remove_discard_output(client: "Client", project: ComposeProject) -> None:
    for service in (each for each in project.services if each.definition.container.discard_output):
        if (await client.bbs_status()).cluster_format < DISCARDED_OUTPUT.cluster_format:
            service.definition.container.discard_output = False
            why = "the output is stored, because a BBS member runs an earlier release"
            service.left_out(service.fields.members["logging"], "logging", why, breaking=True)
