"""The state's global counters, such as the revision, in one record that every log entry updates."""

import struct
from dataclasses import dataclass
from typing import Self

from diegod.raftbbs.core.formats import FORMAT_8
from diegod.raftbbs.store.environment import ReadTransaction, WriteTransaction
from diegod.raftbbs.store.tables import Tables

HASH_BYTES = 32
#: The latest cluster format that this version supports. `core.formats` lists what each format adds.
#: The format of the store's file (`identity`) is separate, and changes less often.
CLUSTER_FORMAT = FORMAT_8
#: The format of an empty state. A joining member has it until it has installed a snapshot.
NO_FORMAT = 1
_KEY = b"counters"
_COUNTERS = struct.Struct(">QqQQQI32sQ")


@dataclass(slots=True)
class Counters:
    """The state's counters. They are equal on all members that have applied the same entries."""

    revision: int = 0
    at_ns: int = 0  # replicated time: the latest timestamp applied
    numbers: int = 0  # the last row number assigned
    changes: int = 0  # the number of changes in the history
    compacted: int = 0  # changes up to this revision were removed from the history
    cluster_format: int = NO_FORMAT  # the format that every member can read
    state_hash: bytes = bytes(HASH_BYTES)
    """A hash chain: it covers the previous hash and everything that the last entry wrote.

    It excludes the change history, because each member can retain a different amount.
    """
    collected_tasks: int = 0  # finished tasks that were removed after their retention period

    def packed(self) -> bytes:
        return _COUNTERS.pack(
            self.revision,
            self.at_ns,
            self.numbers,
            self.changes,
            self.compacted,
            self.cluster_format,
            self.state_hash,
            self.collected_tasks,
        )

    @classmethod
    def unpacked(cls, stored: bytes) -> Self:
        return cls(*_COUNTERS.unpack(stored))


def read_counters(tables: Tables, transaction: ReadTransaction) -> Counters:
    stored = transaction.get(tables.counters, _KEY)
    return Counters() if stored is None else Counters.unpacked(stored)


def write_counters(tables: Tables, transaction: WriteTransaction, counters: Counters) -> None:
    transaction.put(tables.counters, _KEY, counters.packed())
