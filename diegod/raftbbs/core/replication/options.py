"""Rules for a volume's size, number of replicas and maximum loss."""

from diegod.internal.v1 import command_pb2 as c
from diegod.models.definitions.features import REPLICATED_VOLUMES
from diegod.models.errors import Reason
from diegod.models.limits import VOLUME_MAX_LOSS_MS
from diegod.models.replication.directories import is_replicated
from diegod.raftbbs.core.decision import Decision, Refused, Unchanged, changed
from diegod.raftbbs.core.guards import not_found
from diegod.raftbbs.core.replication.transitions import reject_cell
from diegod.raftbbs.core.resources.volume_lookup import conflict
from diegod.raftbbs.core.view import CommandContext, View
from diegod.v1.record_pb2 import Cell, Volume


def update(view: View, command: c.UpdateVolume, context: CommandContext) -> Decision:
    """Update a volume's options. Any update retries a conversion that has failed."""
    volume = view.volume(command.name)
    if volume is None or volume.removing:
        return not_found("volume", command.name)
    if refusal := set_replication(view, volume, command.replicas, command.max_loss_ms):
        return refusal
    if refusal := _set_size(volume, command.size_mb or volume.size_mb):
        return refusal
    if command.replicated_by:
        volume.replicated_by, volume.cell_id = command.replicated_by, ""
    if volume.replicated_by and (volume.driver or is_replicated(volume)):
        return conflict(f"the members of database {volume.replicated_by} need a plain volume")
    for folder in volume.folders:
        if folder.HasField("replication") and not folder.replication.active:
            folder.replication.problem = ""
            folder.replication.quiescing &= volume.replicas > 1 or bool(folder.moving_to)
    return Unchanged(volume) if volume == view.volume(command.name) else changed(volume)


def set_replication(view: View, volume: Volume, replicas: int, max_loss_ms: int) -> Refused | None:
    """Change the volume in place. A value of 0 changes nothing."""
    if replicas > 1 >= volume.replicas and (refusal := _reject_conversion(view, volume)):
        return refusal
    volume.replicas = replicas or volume.replicas
    if volume.replicas > 1:
        volume.max_loss_ms = max_loss_ms or volume.max_loss_ms or VOLUME_MAX_LOSS_MS
    elif max_loss_ms:
        return Refused(Reason.INVALID_REQUEST, "a maximum loss requires at least 2 replicas")
    return None


def has_options(volume: Volume, wanted: Volume) -> bool:
    """Whether an existing volume has the replication that a request to create it specifies."""
    is_same_loss = wanted.max_loss_ms in (0, volume.max_loss_ms)
    return is_same_loss and wanted.replicas in (0, volume.replicas or 1)


def _set_size(volume: Volume, size_mb: int) -> Refused | None:
    if size_mb != volume.size_mb and volume.driver:
        return conflict(f"volume {volume.name} cannot be resized: it has a volume driver")
    used_mb = max((each.used_mb for each in volume.folders), default=0)
    if is_replicated(volume) and size_mb < min(used_mb, volume.size_mb):
        return conflict(f"volume {volume.name} uses {used_mb} MB, which is more than {size_mb} MB")
    volume.size_mb = size_mb
    return None


def _reject_conversion(view: View, volume: Volume) -> Refused | None:
    if volume.driver:
        return Refused(
            Reason.INVALID_REQUEST,
            f"volume {volume.name} cannot have replicas: it has the driver {volume.driver}",
        )
    for cell_id in sorted({volume.cell_id, *(each.cell_id for each in volume.folders)} - {""}):
        if refusal := reject_cell(view, cell_id):
            return refusal
    if not any(REPLICATED_VOLUMES in cell.features for cell in view.scan(Cell)):
        return conflict(
            "no cell can store replicated volumes: run diegod doctor on the cells' machines"
        )
    return None
