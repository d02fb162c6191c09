"""Detects outdated records by comparing them with the change history.

A value's checksum or authentication tag proves that the value belongs under its key, but not that
it is the latest value of that key. Each change in the history contains the resulting record, so the
two revisions can be compared. This check does not cover records whose last change is older than the
history, or a whole store that was replaced by an older copy.
"""

from itertools import islice

from diegod.raftbbs.core.decision import Row
from diegod.raftbbs.core.kinds import key_of
from diegod.raftbbs.store.environment import ReadTransaction
from diegod.raftbbs.store.state import StateView
from diegod.raftbbs.store.tables import Tables
from diegod.v1.record_pb2 import (
    Change,
)

NEWEST = 1000
"""The number of recent changes that are checked at startup. An offline check uses all of them."""


def outdated_row(tables: Tables, transaction: ReadTransaction, newest: int | None = NEWEST) -> str:
    """Describe the first record that does not match its last change, or return ""."""
    state = StateView(tables, transaction)
    seen: set[tuple[str, str]] = set()
    changes = transaction.scan(tables.changes, reverse=True)
    for _, stored in islice(changes, newest):
        change = Change.FromString(stored)
        kind = change.WhichOneof("row")
        if kind is None:
            continue
        row: Row = getattr(change, kind)
        name = key_of(row)
        if (kind, name) in seen:
            continue
        seen.add((kind, name))
        expected = 0 if change.verb == Change.REMOVED else row.provenance.revision
        now = state.get(type(row), name)
        found = 0 if now is None else now.provenance.revision
        if found != expected:
            return (
                f"the {kind} {name!r} is outdated: it is at revision {found}, but the change "
                f"history expects revision {expected}"
            )
    return ""
