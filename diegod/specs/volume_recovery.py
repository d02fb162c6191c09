"""Chooses the backup from which a directory of a volume is restored. Pure.

`volume restore`, `volume recover` and the controller of databases share these rules.
"""

from collections.abc import Collection, Sequence
from math import inf

from diegod.models.definitions.volume_locations import directory_of, recover_command
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.timestamps import nanoseconds
from diegod.specs.volume_backups import FOLDER_PATH, PASSWORD, Repository, name_of
from diegod.specs.volume_snapshots import BackupSource, VolumeSnapshot, backups_of
from diegod.v1.definition_pb2 import TaskDefinition
from diegod.v1.record_pb2 import Volume, VolumeFolder
from diegod.v1.volume_pb2 import VolumeBackup, VolumeStatus


def newest_before(backups: Sequence[VolumeBackup], moment_s: float | None) -> VolumeBackup | None:
    """Return the newest backup at or before a time, or the newest of all for None.

    The moment of a backup is `taken_at.seconds`, and that moment always selects it. Any other time
    selects a crash-consistent backup, if there is one. Of two copies, the local one is chosen.
    """
    earlier = [x for x in backups if moment_s is None or x.taken_at.seconds <= moment_s]
    named = [each for each in earlier if each.taken_at.seconds == moment_s]
    return max(
        named or earlier,
        key=lambda each: (each.consistent, nanoseconds(each.taken_at), bool(each.cell_id)),
        default=None,
    )


def choose_automatic(
    backups: Sequence[VolumeBackup],
    source: BackupSource,
    wanted_id: str,
    moment_s: float | None,
    cell_id: str,
) -> tuple[VolumeBackup, VolumeBackup | None]:
    """Return the backup for `volume restore`, and a newer local one that the default passes over.

    The default is the newest off-site backup, and otherwise the newest local one. `cell_id` is the
    cell that must restore it, or "" for any. Raises DeployError.
    """
    recorded = (directory_of(source.volume or Volume(), source.index) or VolumeFolder()).backup
    local = newest_before([each for each in backups if each.cell_id and each.consistent], None)
    is_default = not wanted_id and moment_s is None
    if is_default and not recorded.inconsistency:
        wanted_id = recorded.snapshot_id
    if wanted_id:
        found = [each for each in backups if each.id.startswith(wanted_id)]
        chosen = found[0] if len(found) == 1 else None
        lack = f"{'several backups that start with' if found else 'no backup'} {wanted_id}"
    elif is_default:
        chosen, lack = local, "no current crash-consistent backup"
    else:
        backups = _without_copies(backups, recorded.cluster_id)
        chosen, lack = newest_before(backups, moment_s), "no backup from before that time"
    subject = f"nothing was restored: volume {source.full_name}"
    if chosen is None:
        flag = f" --index {source.index}" if source.index else ""
        fix = f"Choose one from: diegod volume backups {source.name}{flag}"
        reason = Reason.FAILED if wanted_id else Reason.RESOURCE_CONFLICT
        raise DeployError(reason, f"{subject} has {lack}. {fix}")
    if cell_id and chosen.cell_id not in ("", cell_id):
        twins = [x for x in backups if x.taken_at == chosen.taken_at and not x.cell_id]
        if not twins:
            why = f"has that backup only on {chosen.cell_id}, but the target is on {cell_id}"
            fix = f"To restore it there: diegod volume restore {source.name} --as NEW --snapshot"
            raise DeployError(Reason.RESOURCE_CONFLICT, f"{subject} {why}. {fix} {chosen.id[:8]}")
        chosen = twins[0]
    is_passed_over = is_default and local and local.taken_at.seconds > chosen.taken_at.seconds
    return chosen, local if is_passed_over else None


def _without_copies(backups: Sequence[VolumeBackup], cluster_id: str) -> list[VolumeBackup]:
    """Omit the off-site backups that a copy of the cluster took, such as in a drill."""
    own = [x.taken_at.seconds for x in backups if x.cluster_id == cluster_id and not x.cell_id]
    return [
        each
        for each in backups
        if each.cell_id
        or each.cluster_id == cluster_id
        or each.taken_at.seconds < min(own, default=inf)
    ]


def repository_of(backup_task: TaskDefinition) -> tuple[str, str] | None:
    """Return the secret and the host directory of the repository that a backup task writes."""
    folders = (each.host_folder for each in backup_task.volume_mounts if each.path == FOLDER_PATH)
    secrets = (each.name for each in backup_task.secrets if each.key == PASSWORD)
    return next(((secret, next(folders, "")) for secret in secrets), None)


def checked_repository(secret: str, keys: Collection[str], host_folder: str) -> Repository:
    """Raises DeployError if the secret lacks a key."""
    repository = Repository(secret, frozenset(keys), host_folder)
    if lacking := repository.lacks:
        fix = f"diegod secret set {secret} {' '.join(f'{key}=@FILE' for key in lacking)}"
        why = f"secret {secret} is missing {' and '.join(lacking)}"
        raise DeployError(Reason.RESOURCE_CONFLICT, f"{why}. To fix it: {fix}")
    return repository


def has_offsite_backup(status: VolumeStatus, folder: VolumeFolder) -> bool:
    """It is preferred to a schedule's backup, because only it is taken with the writers paused."""
    return status.has_offsite_repository and bool(folder.backup.snapshot_id)


def offsite_snapshot_id(status: VolumeStatus, folder: VolumeFolder) -> str:
    """Return the newest off-site backup for a refill. Raises DeployError if there is none.

    With "", the cell finds the newest crash-consistent one.
    """
    if not status.has_offsite_repository:
        raise no_backup(status.volume, folder, "has no backup schedule and no off-site backups")
    # A restored store requests a refill, and can be older than the first backup.
    if not (folder.backup.snapshot_id or folder.HasField("refill")):
        raise no_backup(status.volume, folder, "has no off-site backup")
    return folder.backup.snapshot_id if folder.backup.inconsistency else ""


def newest_snapshot(
    snapshots: Sequence[VolumeSnapshot], volume: Volume, folder: VolumeFolder, secret: str
) -> VolumeSnapshot:
    """Return the newest complete backup of the directory's data. Raises DeployError."""
    source = BackupSource(volume.domain, volume.name, folder.index, volume)
    for each in reversed(backups_of(snapshots, source.full_name)):
        if each.path == "" and source.is_current(each):
            return each
    raise no_backup(volume, folder, f"has no complete backup of its data in {secret}")


def no_backup(volume: Volume, folder: VolumeFolder, why: str) -> DeployError:
    command = recover_command(volume, folder.index)
    return DeployError(
        Reason.RESOURCE_CONFLICT,
        f"volume {name_of(volume.name, folder.index)} {why}. Select a backup with the option "
        "--repository SECRET or --snapshot ID of diegod volume recover, or start with an empty "
        f"volume: {command} --empty",
    )


def is_refilling(folder: VolumeFolder) -> bool:
    """Whether an earlier request restores the lost directory, provided that its task exists."""
    return folder.HasField("refill") and not (folder.refill.problem or folder.refill.replace)
