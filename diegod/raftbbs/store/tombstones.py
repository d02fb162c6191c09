"""Stores the reserved guids of deleted tasks, indexed by guid and by expiry time.

`core.tasks.commands` rejects a new task with a reserved guid. Each task deletion also removes a few
expired reservations, so that no log entry has to remove many.
"""

import struct
from itertools import islice

from diegod.raftbbs.store.environment import ReadTransaction, WriteTransaction
from diegod.raftbbs.store.tables import Tables

_END = struct.Struct(">Q")
#: Each deletion removes up to this many expired reservations: more than one, so a backlog shrinks.
PRUNED_AT_ONCE = 8


def read(tables: Tables, transaction: ReadTransaction, guid: str) -> int | None:
    """Return when the guid's reservation ends, or None if there is none."""
    stored = transaction.get(tables.tombstones, guid.encode()) if guid else None
    return None if stored is None else int(_END.unpack(stored)[0])


def write(tables: Tables, transaction: WriteTransaction, guid: str, end_ns: int) -> None:
    remove(tables, transaction, guid)
    transaction.put(tables.tombstones, guid.encode(), _END.pack(end_ns))
    transaction.put(tables.tombstones_by_end, key_by_end(end_ns, guid.encode()), b"\0")


def remove(tables: Tables, transaction: WriteTransaction, guid: str) -> bool:
    """Remove a reservation. Return whether it existed."""
    end_ns = read(tables, transaction, guid)
    if end_ns is None:
        return False
    transaction.delete(tables.tombstones, guid.encode())
    transaction.delete(tables.tombstones_by_end, key_by_end(end_ns, guid.encode()))
    return True


def prune(tables: Tables, transaction: WriteTransaction, now_ns: int) -> list[str]:
    """Remove a few expired reservations, and return their guids."""
    expired = transaction.scan(tables.tombstones_by_end, stop=_END.pack(now_ns + 1))
    guids = [key[_END.size :].decode() for key, _ in islice(expired, PRUNED_AT_ONCE)]
    for guid in guids:
        remove(tables, transaction, guid)
    return guids


def key_by_end(end_ns: int, guid: bytes) -> bytes:
    return _END.pack(end_ns) + guid
