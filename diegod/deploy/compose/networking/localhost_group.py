"""Pins the services that reach each other at localhost to one cell.

They are a project's services in the host's network, and those that publish a loopback port.
"""

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

from diegod.deploy.checks.grants import settings_of
from diegod.deploy.compose.networking.network_steps import machine_count
from diegod.models.definitions.constraints import attributes_of, parse_constraint
from diegod.models.definitions.volume_locations import VolumeNeed, place_of
from diegod.models.network.network_modes import uses_host_network
from diegod.models.network.workload_names import name_of
from diegod.specs.compose.project import ComposeProject
from diegod.specs.compose.service import ComposeService
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import Cell, Volume

if TYPE_CHECKING:
    from diegod.client import Client


async def pin_localhost_group(client: "Client", project: ComposeProject, prefix: str) -> None:
    """Set `placement.cell_id` of these services. Call it when their mounts are complete."""
    group = [each for each in project.services if each.shares_localhost and _uses_host_ports(each)]
    if not group or machine_count(await client.network()) <= 1:
        return
    volumes = {status.volume.name: status.volume for status in await client.volumes.list()}
    cells = [status.cell for status in await client.cells.list()]
    possible = [cell for cell in cells if all(_can_run(each, cell, volumes) for each in group)]
    if not possible:
        names = ", ".join(each.name for each in group)
        why = (
            f"{names} reach each other at localhost only on one cell, but their volumes or "
            "constraints allow none: see `diegod volume move`"
        )
        group[0].changed(group[0].fields, "network_mode", why, breaking=True)
        return
    cell_id = await _best_cell(client, project, group, possible, prefix)
    for each in group:
        each.definition.placement.cell_id = cell_id
        key = "network_mode" if uses_host_network(each.definition) else "ports"
        why = f"runs on {cell_id}, with the other services that use localhost"
        each.changed(each.fields.members[key], key, why)


def _uses_host_ports(service: ComposeService) -> bool:
    definition = service.definition
    has_ports = isinstance(definition, LrpDefinition) and bool(definition.published_ports)
    return has_ports or uses_host_network(definition)


def _can_run(service: ComposeService, cell: Cell, volumes: Mapping[str, Volume]) -> bool:
    definition = service.definition
    needs = (
        VolumeNeed(e.volume, 0, definition.domain) for e in definition.volume_mounts if e.volume
    )
    tags, required = {*definition.placement_tags}, {*cell.placement_tags}
    return (
        definition.placement.cell_id in ("", cell.cell_id)
        and required <= tags <= required | {*cell.optional_placement_tags}
        and all(
            parse_constraint(text).holds(attributes_of(cell))
            for text in definition.placement.constraints
        )
        and all(place_of(volumes, need).cell_id in ("", cell.cell_id) for need in needs)
    )


async def _best_cell(
    client: "Client",
    project: ComposeProject,
    group: Sequence[ComposeService],
    cells: Sequence[Cell],
    prefix: str,
) -> str:
    """Prefer an available cell with grants for the project, and that of the last deployment."""
    names = {
        prefix + e.definition.process_guid for e in group if isinstance(e.definition, LrpDefinition)
    }
    deployed = await client.lrps.list(domain=project.name)
    pinned = {lrp.needs.cell_id for lrp in deployed if name_of(lrp) in names}
    settings = await settings_of(client)

    def rank(cell: Cell) -> tuple[bool, bool, bool, int, str]:
        grants = len(settings.granted(project.name, cell.cell_id))
        is_available = cell.state == Cell.PRESENT and not cell.cordoned
        return not grants, not is_available, cell.cell_id not in pinned, -grants, cell.cell_id

    return min(cells, key=rank).cell_id
