"""Finds and describes the backup from which a lost directory of a volume is restored."""

from dataclasses import dataclass
from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.deploy.lookup.workloads import or_none
from diegod.deploy.volumes.listing import choose_own
from diegod.deploy.volumes.lookup import repository_flags, scheduled_repository
from diegod.deploy.volumes.repositories import find_repository, read_snapshots
from diegod.models.quantities import age
from diegod.models.timestamps import seconds
from diegod.specs import volume_recovery
from diegod.specs.volume_backups import Repository, name_of
from diegod.specs.volume_snapshots import BackupSource
from diegod.v1.record_pb2 import VolumeFolder
from diegod.v1.volume_pb2 import VolumeStatus

if TYPE_CHECKING:
    from diegod.client import Client

RESTORE_QUESTION = "Changes after the backup will be lost. Restore it?"


@dataclass(frozen=True)
class RecoverySource:
    snapshot_id: str  # empty: the newest one, which the cell finds
    taken_at_s: float = 0.0  # 0: unknown
    repository: Repository | None = None  # None: an automatic backup
    inconsistency: str = ""
    cell_id: str = ""  # of a local backup


@dataclass(frozen=True)
class SourceFinder:
    """Finds a backup. `secret`, `host_folder` and `wanted_id` are options of `volume recover`."""

    caller: Caller
    client: "Client"
    status: VolumeStatus
    secret: str = ""
    host_folder: str = ""
    wanted_id: str = ""

    async def find(self, folder: VolumeFolder) -> RecoverySource:
        """Raises DeployError if there is no backup."""
        backup, status = folder.backup, self.status
        if self.secret or self.host_folder:
            return await self._in_repository(folder, self.secret, self.host_folder)
        if self.wanted_id and status.volume.local_backups:  # only a user chooses a local one
            name, index = status.volume.name, folder.index
            local = await self.client.volumes.all_backups(name, index=index, only_local=True)
            for each in (x for x in local.backups if x.id.startswith(self.wanted_id)):
                why = "" if each.consistent else "its files were changing"
                return RecoverySource(each.id, seconds(each.taken_at), None, why, each.cell_id)
        own = await scheduled_repository(self.client, status.volume, folder.index)
        if own is not None and not volume_recovery.has_offsite_backup(status, folder):
            return await self._in_repository(folder, *own)
        if own is not None:
            flags = f"{repository_flags(*own)} to diegod volume recover"
            self.caller.note(f"to use the backups of the volume's own schedule, add {flags}")
        is_newest = backup.snapshot_id and self.wanted_id.startswith(backup.snapshot_id)
        if self.wanted_id and status.has_offsite_repository and not is_newest:
            return RecoverySource(self.wanted_id)
        newest_id = volume_recovery.offsite_snapshot_id(status, folder)
        return RecoverySource(
            self.wanted_id or newest_id, seconds(backup.taken_at), None, backup.inconsistency
        )

    def describe(self, folder: VolumeFolder, source: RecoverySource) -> None:
        caller, repository = self.caller, source.repository
        which = f"Backup {self.wanted_id}" if self.wanted_id else "Its newest backup"
        old = f"is {age(caller.clock.wall() - source.taken_at_s)} old"
        where = f"repository {repository.secret}" if repository else "off-site repository"
        where = f"disk of {source.cell_id}" if source.cell_id else where
        caller.note(
            f"volume {name_of(self.status.volume.name, folder.index)} was on {folder.cell_id}. "
            f"{which} {old if source.taken_at_s else 'has an unknown age'} ({where})"
        )
        if source.inconsistency:
            caller.warn(f"warning: that backup is not crash-consistent: {source.inconsistency}")

    async def _in_repository(
        self, folder: VolumeFolder, secret: str, host_folder: str
    ) -> RecoverySource:
        volume = self.status.volume
        repository = await find_repository(self.client, secret, volume.domain, host_folder)
        snapshots = await read_snapshots(
            self.caller, self.client, volume.name, volume.domain, repository, cell_id=""
        )
        if not self.wanted_id:
            chosen = volume_recovery.newest_snapshot(snapshots, volume, folder, secret)
            return RecoverySource(chosen.id, chosen.taken_at_s, repository)
        source = BackupSource(volume.domain, volume.name, folder.index, volume)
        backup = choose_own(self.caller, snapshots, source, repository, self.wanted_id)
        if backup.path:
            why = f"has only {backup.path} in that snapshot"
            raise volume_recovery.no_backup(volume, folder, why)
        return RecoverySource(backup.id, backup.taken_at.timestamp(), repository)


async def is_being_restored(client: "Client", folder: VolumeFolder) -> bool:
    """Return whether an earlier request is in progress and needs no client."""
    if not volume_recovery.is_refilling(folder):
        return False
    guid = folder.refill.task_guid
    return not guid or await or_none(client.tasks.get(guid)) is not None
