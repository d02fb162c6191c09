"""Stores the most recent cluster outages (times without a quorum), in the table of counters.

The outages are not part of the state hash, so the result of a command must not depend on them. They
are reported to the brain and to users.
"""

import struct

from diegod.models.cluster.outages import Standstill
from diegod.models.timestamps import NS_PER_S
from diegod.raftbbs.store.environment import ReadTransaction, WriteTransaction
from diegod.raftbbs.store.tables import Tables

KEPT = 20
_KEY = b"standstills"
_PAIR = struct.Struct(">QQ")  # start and end, in nanoseconds


def read(tables: Tables, transaction: ReadTransaction) -> list[Standstill]:
    """Return the stored outages, oldest first."""
    stored = transaction.get(tables.counters, _KEY) or b""
    pairs = _PAIR.iter_unpack(stored)
    return [Standstill(began / NS_PER_S, ended / NS_PER_S) for began, ended in pairs]


def note(tables: Tables, transaction: WriteTransaction, began_ns: int, ended_ns: int) -> None:
    """Record an outage, without the part that overlaps the last stored outage.

    Several log entries may report the same outage.
    """
    stored = transaction.get(tables.counters, _KEY) or b""
    if stored:
        began_ns = max(began_ns, _PAIR.unpack(stored[-_PAIR.size :])[1])
    if began_ns < ended_ns:
        kept = (stored + _PAIR.pack(began_ns, ended_ns))[-KEPT * _PAIR.size :]
        transaction.put(tables.counters, _KEY, kept)


def clear(tables: Tables, transaction: WriteTransaction) -> None:
    transaction.delete(tables.counters, _KEY)
