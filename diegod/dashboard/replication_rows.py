"""Builds the replication data of the pages for volumes. Pure."""

from collections.abc import Iterator, Mapping
from typing import Any

from diegod.models.quantities import seconds_text
from diegod.models.replication.directories import is_replicated
from diegod.models.timestamps import seconds
from diegod.status import replicas
from diegod.status.replicas import IsPresent
from diegod.status.volume_alarms import directory_alarms, lacks_primary
from diegod.v1.record_pb2 import VolumeFolder, VolumeReplica
from diegod.v1.volume_pb2 import VolumeStatus

_Row = Mapping[str, Any]


def replication_row(status: VolumeStatus, is_present: IsPresent, now: float) -> _Row | None:
    volume = status.volume
    if not is_replicated(volume) or volume.removing:
        return None
    folders = sorted(volume.folders, key=lambda each: each.index)
    alarms = [a for each in folders for a in directory_alarms(volume, each, is_present, now)]
    failovers = (each.replication.last_failover for each in folders)
    last = max(failovers, key=lambda each: seconds(each.at), default=None)
    return {
        "copies": replicas.copies_text(volume, is_present),
        "lag": replicas.lag_summary(status),
        "max_loss": seconds_text(volume.max_loss_ms) if volume.replicas > 1 else "",
        "problems": [each.what for each in alarms if not each.is_warning],
        "last_failover": (
            {"at": seconds(last.at), "text": replicas.promotion_text(last)}
            if last is not None and last.HasField("at")
            else None
        ),
        "locations": [row for each in folders for row in _locations(status, each, is_present)],
        "set_aside": [
            {
                "id": each.id,
                "cell": each.cell_id,
                "path": each.path,
                "since": seconds(each.since),
                "discarding": each.discarding,
            }
            for each in volume.set_aside
        ],
    }


def _locations(status: VolumeStatus, folder: VolumeFolder, is_present: IsPresent) -> Iterator[_Row]:
    state, measured = folder.replication, replicas.measurement_of(status, folder.index)
    yield {
        "index": folder.index,
        "cell": folder.cell_id,
        "role": "primary",
        "state": "missing" if lacks_primary(folder, is_present) else "current",
        "lag": "",
        "note": f"writer generation {state.generation}" if state.active else "not converted yet",
    }
    for each in state.replicas:
        lag, name = replicas.lag_of(measured, each.cell_id), VolumeReplica.State.Name(each.state)
        yield {
            "index": folder.index,
            "cell": each.cell_id,
            "role": "replica",
            "state": name.lower() if is_present(each.cell_id) else "missing",
            "lag": replicas.lag_text(lag.lag_ms) if lag.HasField("lag_ms") else "",
            "note": each.problem,
        }
