"""The history of a copy: the snapshots that its data descends from.

A primary records each snapshot before it sends it, and replicas store the history with the data. A
disk that was rolled back has lost both the data and the record, so a replica's newer snapshot is
missing from its history. A history is a list of ranges. A range never spans a restart or a pause of
the agent, because the disk can have been replaced meanwhile.
"""

from collections.abc import Sequence
from typing import NamedTuple, Self

from diegod.internal.v1.volume_replication_pb2 import SnapshotHistory, SnapshotRange
from diegod.v1.record_pb2 import VolumeSnapshot

#: A copy that is older than these is set aside when its cell returns.
_RANGES_MAX = 100


class SnapshotId(NamedTuple):
    generation: int
    sequence: int

    @classmethod
    def of(cls, message: VolumeSnapshot) -> Self | None:
        return cls(message.generation, message.sequence) if message.generation else None

    def message(self) -> VolumeSnapshot:
        return VolumeSnapshot(generation=self.generation, sequence=self.sequence)

    def __str__(self) -> str:
        return f"{self.generation}-{self.sequence}"


#: The first and the last snapshot of each range, oldest first. Release 0.3 records none.
History = Sequence[tuple[SnapshotId, SnapshotId]]
_ORIGIN = SnapshotId(0, 0)


def history_until(snapshot: SnapshotId) -> History:
    """Return the history of data whose earlier snapshots were not recorded."""
    return [(_ORIGIN, snapshot)]


def extended(history: History, snapshot: SnapshotId, *, is_new_range: bool) -> History:
    if is_new_range:
        return [*history, (snapshot, snapshot)][-_RANGES_MAX:]
    return [*history[:-1], (history[-1][0], snapshot)]


def descends_from(history: History, snapshot: SnapshotId) -> bool:
    return not history or any(first <= snapshot <= last for first, last in history)


def history_message(history: History) -> SnapshotHistory:
    ranges = (SnapshotRange(first=first.message(), last=last.message()) for first, last in history)
    return SnapshotHistory(ranges=ranges)


def history_of(message: SnapshotHistory) -> History:
    ranges = message.ranges[-_RANGES_MAX:]
    return [(SnapshotId.of(r.first) or _ORIGIN, SnapshotId.of(r.last) or _ORIGIN) for r in ranges]
