"""A cell's durable record of one copy. It lets a restarted agent continue without the BBS."""

import json
from dataclasses import asdict, dataclass, field, fields
from typing import NamedTuple, Self

from diegod.v1.record_pb2 import VolumeSnapshot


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


@dataclass
class CopyRecord:
    volume: str
    volume_id: int
    index: int
    folder_id: str
    size_mb: int = 0  # the size for which the pool has reserved space
    generation: int = 0
    primary: str = ""  # the primary's cell. Empty: this cell is neither the primary nor a replica
    #: Of the primary: the addresses of the replicas that may be promoted, by cell.
    promotable: dict[str, str] = field(default_factory=dict)
    # The other fields are those of a replica.
    primary_address: str = ""
    snapshot: SnapshotId | None = None  # the newest that is complete and on disk
    snapshot_at: float = 0.0  # when it was taken, by this cell's wall clock. 0: unknown
    withholds_leases: bool = False

    def encode(self) -> str:
        return json.dumps(asdict(self))

    @classmethod
    def decode(cls, text: str) -> Self | None:
        """Return None if the record is damaged. Fields of later releases are ignored."""
        try:
            values = json.loads(text)
            record = cls(**{each.name: values[each.name] for each in fields(cls)})
            record.snapshot = record.snapshot and SnapshotId(*record.snapshot)
        except (ValueError, TypeError, KeyError):
            return None
        return record
