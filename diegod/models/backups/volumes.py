"""Decides when a volume's directory is backed up, and which of its backups to use."""

from collections.abc import Collection, Sequence
from hashlib import sha256

from diegod.models.backups.destinations import without_password
from diegod.models.backups.policy import BackupPolicy
from diegod.models.definitions.volume_locations import generation_of, recover_command
from diegod.models.timestamps import seconds
from diegod.v1.backup_pb2 import BackupDestination
from diegod.v1.record_pb2 import Volume, VolumeFolder
from diegod.v1.volume_pb2 import VolumeBackup

#: The first backup waits this long after the first use, so that it finds an initialised database.
FIRST_BACKUP_S = 300.0
_RETRY_S = 600.0
SHORT_ID_DIGITS = 8


class VolumeBackupError(Exception):
    """A volume's backup, or its restore from a backup, failed. Users see the message."""


class ExcludedVolumeError(VolumeBackupError):
    """The volume gets no such backup by design, so the cluster stays healthy."""


def gets_backups(volume: Volume) -> bool:
    return not (volume.driver or volume.replicated_by)


def destination_id(destination: BackupDestination) -> str:
    return sha256(without_password(destination.address).encode()).hexdigest()[:12]


def due_at(
    folder: VolumeFolder, destination: str, policy: BackupPolicy, damaged: Collection[str] = ()
) -> float:
    backup = folder.backup
    if backup.problem or backup.snapshot_id in damaged:
        return seconds(backup.attempted_at) + min(_RETRY_S, policy.every_s)
    if backup.destination_id != destination:
        return seconds(folder.since) + min(FIRST_BACKUP_S, policy.every_s)
    return seconds(backup.taken_at) + policy.every_s


def expired(
    backups: Sequence[VolumeBackup],
    new_id: str,
    policy: BackupPolicy,
    damaged: Collection[str] = (),
) -> list[str]:
    """Return the ids of the backups to delete after the backup `new_id` was made.

    A backup can expire only if it has the same cluster, data generation, consistency and emptiness
    as the new backup. So an empty or inconsistent backup never causes a good backup to be deleted.
    """
    new = next((each for each in backups if each.id.startswith(new_id)), None)
    if new is None:
        return []
    alike = {each.id: seconds(each.taken_at) for each in backups if _kind(each) == _kind(new)}
    return policy.expired(alike, new.id, [i for i in alike if i[:SHORT_ID_DIGITS] in damaged])


def _kind(backup: VolumeBackup) -> tuple[str, str, bool, bool]:
    return backup.cluster_id, backup.generation, backup.consistent, bool(backup.file_bytes)


def history(
    backups: Sequence[VolumeBackup], folder: VolumeFolder, cluster_id: str
) -> list[VolumeBackup]:
    """Return the backups that belong to this volume directory.

    The result excludes backups of another generation of the data (see `generation_of`), and backups
    that a copy of this cluster made.
    """
    recorded = folder.backup.cluster_id
    return [
        each
        for each in backups
        if each.generation == generation_of(folder)
        and (not recorded or each.cluster_id in (recorded, cluster_id))
    ]


def source_of(volume: Volume, folder: VolumeFolder) -> tuple[str, int]:
    """Return the volume's name and the index whose backup the directory's refill restores."""
    refill = folder.refill
    return (refill.source, refill.source_index) if refill.source else (volume.name, folder.index)


def choose(
    backups: Sequence[VolumeBackup], volume: Volume, folder: VolumeFolder, cluster_id: str
) -> VolumeBackup:
    """Return the backup to restore the directory from. `backups` must be sorted oldest first.

    Raise VolumeBackupError if no backup is suitable.
    """
    command = recover_command(volume, folder.index)
    listing = command.replace("recover", "backups", 1)
    if wanted := folder.refill.snapshot_id:
        found = [each for each in backups if each.id.startswith(wanted)]
        if len(found) != 1:
            raise VolumeBackupError(f"it has no backup {wanted}. To list its backups: {listing}")
        return found[0]
    own = history(backups, folder, cluster_id)
    if own and own[-1].consistent:
        return own[-1]
    empty = f"To start with an empty volume: {command} --empty"
    if not backups:
        raise VolumeBackupError(f"it has no off-site backup. {empty}")
    why = "its newest backup is not crash-consistent" if own else "its backups are of earlier data"
    raise VolumeBackupError(f"{why}. Run {listing}, then {command} --snapshot ID. {empty}")
