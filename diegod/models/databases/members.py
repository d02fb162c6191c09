"""Rules for the members of a replicated database, and for the directories of their volume."""

from collections.abc import Callable

from diegod.database_tools.layout import MEMBERS
from diegod.models.definitions.features import DATABASE_MEMBERS
from diegod.models.network.host_port import host_of
from diegod.v1.record_pb2 import ActualLrp, Cell, DesiredLrp, Volume


def is_database_member(row: ActualLrp) -> bool:
    return DATABASE_MEMBERS in row.needs.features


def change_problem(lrp: DesiredLrp, volume_of: Callable[[str], Volume | None]) -> str:
    """Return why an LRP cannot have this definition or number of instances, or ""."""
    if lrp.instances != MEMBERS or DATABASE_MEMBERS not in lrp.needs.features:
        for volume in (volume_of(each.volume) for each in lrp.needs.volumes if each.written):
            if volume is not None and volume.replicated_by:
                return (
                    f"only the {MEMBERS} members of database {volume.replicated_by} can write to "
                    f"volume {volume.name}. Use diegod db update, or diegod lrp stop"
                )
    return ""


def share_machine(one: Cell, other: Cell) -> bool:
    """After a reboot, a cell has its earlier `machine_id` until it has registered."""
    pairs = (one.machine_id, other.machine_id), (host_of(one.address), host_of(other.address))
    return one.cell_id == other.cell_id or any(a and a == b for a, b in pairs)


def machine_problem(
    volume: Volume, index: int, cell: Cell, cell_of: Callable[[str], Cell | None]
) -> str:
    """Return why this cell cannot get a member's directory, or ""."""
    for each in volume.folders if volume.replicated_by else ():
        others = filter(None, map(cell_of, (each.cell_id, each.moving_to or each.cell_id)))
        if each.index != index and any(share_machine(cell, other) for other in others):
            return f"the machine of {cell.cell_id} already has member {each.index}"
    return ""


def replace_command(volume: Volume) -> str:
    """Return the command that replaces the members of lost machines."""
    return f"diegod db recover {volume.replicated_by} -d {volume.domain}"
