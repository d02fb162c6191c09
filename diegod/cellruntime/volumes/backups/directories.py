"""Selects the volume directories that this cell backs up."""

from collections.abc import Collection, Iterable
from typing import NamedTuple

from diegod.cellruntime.volumes.users import DirectoryKey
from diegod.internal.v1.volume_backup_pb2 import VolumeBackupResult
from diegod.models.backups.volumes import gets_backups
from diegod.models.replication.text import unavailable_state
from diegod.v1.record_pb2 import Volume, VolumeFolder
from diegod.v1.volume_pb2 import VolumeStatus


class OwnDirectory(NamedTuple):
    volume: Volume
    folder: VolumeFolder
    is_due: bool  # for the off-site repository
    gets_local_backups: bool

    @property
    def key(self) -> DirectoryKey:
        return self.volume.name, self.folder.index

    @property
    def identity(self) -> tuple[str, int]:
        return self.folder.folder_id, self.folder.replication.generation

    def result(self, problem: str) -> VolumeBackupResult:
        return VolumeBackupResult(name=self.volume.name, index=self.folder.index, problem=problem)


def own_directories(
    statuses: Iterable[VolumeStatus], cell_id: str
) -> dict[DirectoryKey, OwnDirectory]:
    """Return the cell's directories that can be backed up now."""
    return {
        (each.volume.name, folder.index): OwnDirectory(
            each.volume, folder, folder.index in each.due_indexes, each.gets_local_backups
        )
        for each in statuses
        if gets_backups(each.volume) and not each.volume.removing
        for folder in each.volume.folders
        if folder.cell_id == cell_id
        and not (folder.HasField("refill") or folder.moving_to or unavailable_state(folder))
    }


def written_together(key: DirectoryKey, mounts: Collection[set[DirectoryKey]]) -> set[DirectoryKey]:
    group = {key}
    while more := {each for keys in mounts if keys & group for each in keys} - group:
        group |= more
    return group
