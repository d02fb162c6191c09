"""Queries on the replication state of a volume's directories."""

from diegod.v1.record_pb2 import Volume, VolumeFolder, VolumeReplica


def is_replicated(volume: Volume) -> bool:
    """Return whether the rules of replication apply to the volume.

    The rules also apply to a volume that was reduced to one copy, because its data stays in the
    cell's btrfs pool for replicated volumes.
    """
    return volume.replicas > 1 or any(each.replication.active for each in volume.folders)


def replica_on(folder: VolumeFolder, cell_id: str) -> VolumeReplica | None:
    return next((each for each in folder.replication.replicas if each.cell_id == cell_id), None)


def has_complete_replica(folder: VolumeFolder) -> bool:
    return any(each.state != VolumeReplica.COPYING for each in folder.replication.replicas)


def is_failing_over(folder: VolumeFolder) -> bool:
    return folder.replication.HasField("failover")


def awaits_conversion(volume: Volume, folder: VolumeFolder) -> bool:
    """Return whether the cell must now copy this unreplicated directory into its btrfs pool."""
    state = folder.replication
    is_busy = folder.lost or folder.moving_to or folder.HasField("refill") or volume.removing
    return volume.replicas > 1 and not (state.active or state.problem or is_busy)


def cells_with_data(volume: Volume) -> set[str]:
    """Return the cells that have a primary, a replica or data that a failover set aside."""
    replicas = (each for folder in volume.folders for each in folder.replication.replicas)
    cells = {each.cell_id for each in volume.folders} | {each.cell_id for each in replicas}
    return cells | {each.cell_id for each in volume.set_aside}
