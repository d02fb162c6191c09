"""The metrics of replicated volumes: lag from their primaries' cells, and state from the brain."""

from collections.abc import Iterable, Iterator

from diegod.models.timestamps import seconds
from diegod.status.replicas import IsPresent, current_copies
from diegod.status.volume_alarms import lacks_primary
from diegod.telemetry.health import Figure
from diegod.v1.record_pb2 import Volume, VolumeFolder
from diegod.v1.volume_pb2 import ReplicaLag, ReplicationStatus

#: For each primary of a cell: the volume's name, its `max_loss_ms`, and the measurements.
PrimaryMeasurements = Iterable[tuple[str, int, ReplicationStatus]]
_MIB = 1024 * 1024


def primary_metrics(primaries: PrimaryMeasurements) -> Iterator[Figure]:
    for name, max_loss_ms, status in primaries:
        labels = {"volume": name, "index": str(status.index)}
        yield Figure(
            "volume_used_bytes",
            status.used_mb * _MIB,
            "space that a replicated directory uses",
            labels,
        )
        yield Figure(
            "volume_max_loss_seconds",
            max_loss_ms / 1000,
            "longest period of writes that an automatic failover may lose",
            labels,
        )
        yield from (_lag(name, status.index, r) for r in status.replicas if r.HasField("lag_ms"))


def _lag(name: str, index: int, replica: ReplicaLag) -> Figure:
    labels = {"volume": name, "index": str(index), "replica": replica.cell_id}
    about = "how far a replica is behind its primary"
    return Figure("volume_replica_lag_seconds", replica.lag_ms / 1000, about, labels)


def volume_metrics(volume: Volume, is_present: IsPresent) -> Iterator[Figure]:
    if volume.removing:
        return
    labels = {"volume": volume.name}
    yield Figure(
        "volume_size_bytes",
        volume.size_mb * _MIB,
        "size limit of each directory of a replicated volume",
        labels,
    )
    yield Figure(
        "volume_set_aside_copies",
        len(volume.set_aside),
        "copies with unreplicated writes that were set aside after failovers",
        labels,
    )
    for folder in volume.folders:
        yield from _of_directory(volume, folder, is_present)


def _of_directory(volume: Volume, folder: VolumeFolder, is_present: IsPresent) -> Iterator[Figure]:
    labels = {"volume": volume.name, "index": str(folder.index)}
    yield Figure(
        "volume_missing_copies",
        max(0, volume.replicas - current_copies(folder, is_present)),
        "desired copies of a replicated directory that are missing, incomplete or lagging",
        labels,
    )
    yield Figure(
        "volume_primary_missing",
        float(lacks_primary(folder, is_present)),
        "1 if a replicated directory has lost its primary and has not failed over yet",
        labels,
    )
    if folder.replication.HasField("last_failover"):
        last = folder.replication.last_failover
        yield Figure(
            "volume_failover_timestamp_seconds",
            seconds(last.at),
            "Unix time of a directory's last failover",
            labels,
        )
        yield Figure(
            "volume_failover_complete_until_timestamp_seconds",
            seconds(last.offer.complete_until),
            "Unix time until which all writes survived a directory's last failover",
            labels,
        )
