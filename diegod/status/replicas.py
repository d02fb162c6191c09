"""Describes the copies of a replicated directory, for the CLI, the dashboard and alarms."""

from collections.abc import Callable

from diegod.models.definitions.volume_locations import recover_command
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.quantities import seconds_text
from diegod.models.replication.directories import is_failing_over
from diegod.models.replication.promotion import FailoverStage, PromotionVerdict
from diegod.models.replication.text import complete_until_text, survival_text
from diegod.v1.record_pb2 import Volume, VolumeFolder, VolumePromotion, VolumeReplica
from diegod.v1.volume_pb2 import ReplicaLag, ReplicationStatus, VolumeStatus

IsPresent = Callable[[str], bool]
_MB = 1_000_000


def complete_replicas(folder: VolumeFolder) -> list[VolumeReplica]:
    """Return the replicas that a failover could promote."""
    return [
        each
        for each in folder.replication.replicas
        if each.state != VolumeReplica.COPYING
        and (not each.HasField("offer") or each.offer.HasField("snapshot"))
    ]


def current_copies(folder: VolumeFolder, is_present: IsPresent) -> int:
    """Count the primary and the replicas within the maximum loss, if their cells are present."""
    replicas = folder.replication.replicas
    count = sum(r.state == VolumeReplica.CURRENT and is_present(r.cell_id) for r in replicas)
    return count + (is_present(folder.cell_id) and not folder.lost)


def copies_text(volume: Volume, is_present: IsPresent) -> str:
    """Return "1/2" for the directory with the fewest copies, or "2" before the first use."""
    wanted = max(1, volume.replicas)
    if not volume.folders or volume.removing:
        return str(wanted)
    return f"{min(current_copies(each, is_present) for each in volume.folders)}/{wanted}"


def measurement_of(status: VolumeStatus, index: int) -> ReplicationStatus:
    return next((each for each in status.replication if each.index == index), ReplicationStatus())


def used_mb(status: VolumeStatus, folder: VolumeFolder) -> int:
    """Return the used space, preferring the primary's measurement to the older stored one."""
    return measurement_of(status, folder.index).used_mb or folder.used_mb


def lag_of(measured: ReplicationStatus, cell_id: str) -> ReplicaLag:
    return next((each for each in measured.replicas if each.cell_id == cell_id), ReplicaLag())


def highest_lag_ms(status: VolumeStatus) -> int | None:
    replicas = (each for measured in status.replication for each in measured.replicas)
    return max((each.lag_ms for each in replicas if each.HasField("lag_ms")), default=None)


def lag_text(lag_ms: int) -> str:
    return f"{lag_ms / 1000:.1f} s" if lag_ms < 10_000 else seconds_text(lag_ms)


def lag_summary(status: VolumeStatus) -> str:
    """Return the volume's highest lag or the reason why it has none, or "" without replicas."""
    volume = status.volume
    states = [each.replication for each in volume.folders]
    if volume.removing or volume.replicas < 2:
        return ""
    if any(map(is_failing_over, volume.folders)):
        return "failing over"
    if not all(each.active for each in states):
        return "conversion failed" if any(each.problem for each in states) else "converting"
    if (lag_ms := highest_lag_ms(status)) is not None:
        return lag_text(lag_ms)
    if any(map(complete_replicas, volume.folders)):
        return "unknown"
    return "copying" if any(each.replicas for each in states) else ""


def replica_text(replica: VolumeReplica, measured: ReplicationStatus, is_present: IsPresent) -> str:
    lag = lag_of(measured, replica.cell_id)
    state = VolumeReplica.State.Name(replica.state).lower()
    parts = [state if is_present(replica.cell_id) else "its cell is missing"]
    if lag.HasField("lag_ms"):
        parts.append(f"lag {lag_text(lag.lag_ms)}")
    if lag.received_bytes >= _MB:
        parts.append(f"{lag.received_bytes // _MB} MB received")
    problem = f" ({replica.problem})" if replica.problem else ""
    return f"on {replica.cell_id}: {', '.join(parts)}{problem}"


def failover_text(volume: Volume, folder: VolumeFolder, verdict: PromotionVerdict) -> str:
    """Describe a failover in progress, as the predicate of a sentence about the volume."""
    stage, replica = verdict
    source = f"from {folder.cell_id}"
    if stage is FailoverStage.FENCING:
        return f"is failing over {source}: its replicas are waiting for the write leases to expire"
    if replica is None:
        return f"cannot fail over {source}: no available cell has a complete replica"
    if stage is FailoverStage.READY:
        return f"is failing over {source} to {replica.cell_id}"
    return (
        f"is waiting to fail over {source}: the replica on {replica.cell_id} has all writes until "
        f"{complete_until_text(replica.offer)}, so up to {seconds_text(replica.offer.loss_ms)} of "
        f"writes would be lost, and its maximum loss is {seconds_text(volume.max_loss_ms)}"
    )


def promotion_text(promotion: VolumePromotion) -> str:
    cells = f"from {promotion.from_cell_id} to {promotion.to_cell_id}"
    return f"failed over {cells}: {survival_text(promotion.offer)}"


def failover_command(volume: Volume, index: int) -> str:
    option = f" --index {index}" if index or len(volume.folders) > 1 else ""
    return f"diegod volume failover {volume.name}{option}"


def check_newer_replicas(
    volume: Volume, folder: VolumeFolder, is_present: IsPresent, *, is_explicit: bool = False
) -> list[str]:
    """Return a warning for each replica that is probably newer than a lost directory's backups.

    Raises DeployError if such a replica is available, unless the user has chosen a backup.
    """
    name, warnings = f"{volume.name}/{folder.index}" if folder.index else volume.name, []
    for replica in () if folder.HasField("refill") else complete_replicas(folder):
        if 0 < replica.offer.complete_until.seconds < folder.backup.taken_at.seconds:
            continue
        found = f"volume {name} has a replica on {replica.cell_id}, "
        found += "which is probably newer than its backups. To use it"
        failover = failover_command(volume, folder.index)
        if not is_present(replica.cell_id):
            warnings.append(f"warning: {found}, start that machine instead")
        elif is_explicit:
            warnings.append(f"warning: {found}: {failover}")
        else:
            fix = f"To restore a backup: {recover_command(volume, folder.index)} --snapshot ID"
            raise DeployError(Reason.RESOURCE_CONFLICT, f"{found}: {failover}. {fix}")
    return warnings
