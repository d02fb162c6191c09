"""Describes the volumes that become unavailable when a cell is removed."""

from collections.abc import Iterator, Sequence

from diegod.cli.record.views import since
from diegod.models.definitions.volume_places import recover_command
from diegod.specs.volume_backups import name_of
from diegod.v1.volume_pb2 import VolumeStatus


def volume_warnings(statuses: Sequence[VolumeStatus], cell_id: str, now: float) -> Iterator[str]:
    for status in statuses:
        volume = status.volume
        for folder in () if volume.shared or volume.removing else volume.folders:
            if folder.cell_id != cell_id or folder.HasField("refill"):
                continue
            facts = [f"used by {', '.join(status.lrps)}"] if status.lrps else []
            if folder.backup.HasField("taken_at"):
                facts.append(f"backed up {since(folder.backup.taken_at, now)} ago")
            else:
                facts.append("no off-site backup")
            fix = f"To restore it on another cell: {recover_command(volume, folder.index)}"
            if cell_id not in status.absent_cells:
                index = f" --index {folder.index}" if folder.index else ""
                fix = f"To retain its data, first run: diegod volume move {volume.name} CELL{index}"
            name = name_of(volume.name, folder.index)
            yield f"warning: volume {name} is on {cell_id} ({'; '.join(facts)}). {fix}"
