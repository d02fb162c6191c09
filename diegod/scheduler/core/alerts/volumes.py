"""Selects the volume alarms for which the brain sends notifications."""

from collections.abc import Iterable, Iterator

from diegod.models.timestamps import seconds
from diegod.scheduler.core.convergence.replica_cells import replica_obstacles
from diegod.scheduler.core.snapshot import ClusterSnapshot
from diegod.status.health import is_problem
from diegod.status.volume_alarms import ReplicationAlarm, alarms_of
from diegod.v1.cluster_pb2 import Alarm
from diegod.v1.record_pb2 import Cell, VolumeFolder

#: A restart of a cell, or an automatic failover, takes less than this.
_GRACE_S = 60.0
#: How long the alert for a completed failover fires.
_FAILED_OVER_S = 3600.0
#: For each problem of the health verdict that has no alert of its own.
VOLUME_AT_RISK = "DiegodVolumeAtRisk"
_IMMEDIATE: dict[str, str] = {
    ReplicationAlarm.FAILOVER_WAITING: "DiegodVolumeFailoverWaiting",
    ReplicationAlarm.LAG: "DiegodVolumeReplicaLag",
    ReplicationAlarm.NEARLY_FULL: "DiegodVolumeNearlyFull",
}


def volume_alerts(snapshot: ClusterSnapshot, now: float) -> Iterator[tuple[str, Alarm]]:
    """Yield (alert name, alarm) for each volume alarm that needs a notification."""
    for _, volume in sorted(snapshot.volumes.items()):
        obstacles = replica_obstacles(snapshot, volume, now)
        for directory, alarm in alarms_of(volume, snapshot.cells.get, now, obstacles=obstacles):
            if alarm.kind == ReplicationAlarm.FAILED_OVER:  # each one is notified
                alarm.about += f" at {directory.replication.last_failover.at.ToDatetime():%H:%M:%S}"
            if name := _alert_name(snapshot, directory, alarm, now):
                yield name, alarm


def _alert_name(
    snapshot: ClusterSnapshot, directory: VolumeFolder, alarm: Alarm, now: float
) -> str:
    state = directory.replication
    match alarm.kind:
        case ReplicationAlarm.FAILING_OVER:
            is_new = now - seconds(state.failover.since) < _GRACE_S
            is_new |= _has_just_left(snapshot, [directory.cell_id], now)
            return "" if is_new else "DiegodVolumeFailoverWaiting"
        case ReplicationAlarm.FAILED_OVER if now - seconds(state.last_failover.at) < _FAILED_OVER_S:
            return "DiegodVolumeFailedOver"
        case ReplicationAlarm.COPIES | ReplicationAlarm.CONVERSION:
            is_new = _has_just_left(snapshot, (each.cell_id for each in state.replicas), now)
            return "" if is_new else "DiegodVolumeTooFewCopies"
        case ReplicationAlarm.UNAVAILABLE if _has_just_left(snapshot, [directory.cell_id], now):
            return ""
    return _IMMEDIATE.get(alarm.kind, VOLUME_AT_RISK if is_problem(alarm) else "")


def _has_just_left(snapshot: ClusterSnapshot, cell_ids: Iterable[str], now: float) -> bool:
    cells = (snapshot.cells[each] for each in cell_ids if each in snapshot.cells)
    return any(c.state == Cell.MISSING and now - seconds(c.since) < _GRACE_S for c in cells)
