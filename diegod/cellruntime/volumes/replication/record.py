"""A cell's durable record of one copy. It lets a restarted agent continue without the BBS."""

import json
from dataclasses import asdict, dataclass, field, fields
from typing import Self

from diegod.cellruntime.volumes.replication.history import History, SnapshotId

_OF_OLD_RECORDS = {"history": (), "overhead_mb": 0, "is_deleted": False}


@dataclass
class CopyRecord:
    volume: str
    volume_id: int
    index: int
    folder_id: str
    size_mb: int = 0  # the size for which the pool has reserved space
    generation: int = 0
    primary: str = ""  # the primary's cell. Empty: this cell is neither the primary nor a replica
    history: History = field(default_factory=list)
    #: The space that the data takes beyond its files, at most `size_mb`. btrfs frees an extent only
    #: as a whole, and each copy has other extents. This space does not count towards the size.
    overhead_mb: int = 0
    #: For a primary: the addresses of the replicas that may be promoted, by cell.
    promotable: dict[str, str] = field(default_factory=dict)
    #: It is set aside for an undelete, and has no role meanwhile. Its name can be another volume's.
    is_deleted: bool = False
    # The remaining fields apply to a replica.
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
            values = _OF_OLD_RECORDS | json.loads(text)
            record = cls(**{each.name: values[each.name] for each in fields(cls)})
            record.snapshot = record.snapshot and SnapshotId(*record.snapshot)
            record.history = [(SnapshotId(*a), SnapshotId(*b)) for a, b in record.history]
        except (ValueError, TypeError, KeyError):
            return None
        return record
