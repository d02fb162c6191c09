"""Describes the volumes that become unavailable when a cell is removed."""

from collections.abc import Iterator, Sequence

from diegod.models.definitions.volume_locations import recover_command
from diegod.specs.volume_backups import name_of
from diegod.status.replicas import complete_replicas, failover_command
from diegod.v1.volume_pb2 import VolumeStatus
from diegod.views.records import since


def volume_warnings(statuses: Sequence[VolumeStatus], cell_id: str, now: float) -> Iterator[str]:
    for status in statuses:
        volume = status.volume
        for aside in volume.set_aside:
            if aside.cell_id == cell_id and not aside.discarding:
                yield f"warning: volume {volume.name} has set-aside data on {cell_id}: {aside.path}"
        for folder in () if volume.shared or volume.removing else volume.folders:
            name, replicas = name_of(volume.name, folder.index), complete_replicas(folder)
            if [each.cell_id for each in replicas] == [cell_id]:
                yield f"warning: the only complete replica of volume {name} is on {cell_id}"
            if folder.cell_id != cell_id or folder.HasField("refill"):
                continue
            facts = [f"used by {', '.join(status.lrps)}"] if status.lrps else []
            if volume.replicated_by:
                facts.append("replicated by its database")
            elif folder.backup.HasField("taken_at"):
                facts.append(f"backed up {since(folder.backup.taken_at, now)} ago")
            else:
                facts.append("no off-site backup")
            fix = f"To restore it on another cell: {recover_command(volume, folder.index)}"
            if replicas:
                fix = f"To use its replica: {failover_command(volume, folder.index)}"
            if cell_id not in status.absent_cells:
                index = f" --index {folder.index}" if folder.index else ""
                fix = f"To retain its data, first run: diegod volume move {volume.name} CELL{index}"
            yield f"warning: volume {name} is on {cell_id} ({'; '.join(facts)}). {fix}"
