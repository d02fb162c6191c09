"""Derives the primary of a replicated database, and its failovers, from its members' rows. Pure."""

from collections.abc import Collection, Iterable

from google.protobuf.timestamp_pb2 import Timestamp

from diegod.v1.database_pb2 import Database, DatabaseFailover
from diegod.v1.record_pb2 import ActualLrp

FAILOVERS_MAX = 20

_CAUSES: dict[int, str] = {
    DatabaseFailover.PLANNED: "the primary was stopped for planned work",
    DatabaseFailover.CELL_MISSING: "the primary's cell was missing",
    DatabaseFailover.EXITED: "the primary's container exited",
    DatabaseFailover.DISK_HANGS: "the primary's disk did not complete writes",
    DatabaseFailover.DISK_FULL: "the primary's disk was full",
    DatabaseFailover.SLOW_LINK: "the primary's network was too slow",
}
#: Only the primary can detect these. Its successor reports them.
WITHDRAWALS = (DatabaseFailover.DISK_HANGS, DatabaseFailover.DISK_FULL, DatabaseFailover.SLOW_LINK)


def primary_of(rows: Iterable[ActualLrp]) -> ActualLrp | None:
    """Return the member that became ready last, unless its cell is missing.

    A former primary stays ready for as long as its machine cannot report otherwise.
    """
    ready = (each for each in rows if each.routable)
    row = max(ready, key=lambda x: (x.ready_revision, x.presence != x.SUSPECT), default=None)
    return row if row and row.presence != row.SUSPECT else None


def serving_instance(rows: Iterable[ActualLrp], *, has_members: bool) -> ActualLrp | None:
    """Return the only server, or the primary, if it can run a command."""
    for each in filter(None, [primary_of(rows)] if has_members else rows):
        if each.state == each.RUNNING and each.presence != each.SUSPECT and not each.stopping:
            return each
    return None


def follow_primary(record: Database, rows: Collection[ActualLrp], now: Timestamp) -> None:
    """Update the record in place. `rows` are all instances of its LRP."""
    known, row = record.primary, primary_of(rows)
    if known.cell_id and (row is None or row.instance_guid != known.instance_guid):
        old = next((each for each in rows if each.instance_guid == known.instance_guid), None)
        known.cause = known.cause or _cause(old)
        if not known.HasField("lost_at"):
            known.lost_at.CopyFrom(now)
    if row is None:
        return
    if known.cell_id and known.index != row.index:
        record.failovers.add(
            at=now, from_cell_id=known.cell_id, to_cell_id=row.cell_id, cause=known.cause
        )
        del record.failovers[:-FAILOVERS_MAX]
    known.Clear()
    known.index, known.cell_id, known.instance_guid = row.index, row.cell_id, row.instance_guid


def _cause(old: ActualLrp | None) -> DatabaseFailover.Cause.ValueType:
    if old is None or old.state != old.RUNNING:
        return DatabaseFailover.EXITED
    if old.presence == old.SUSPECT:
        return DatabaseFailover.CELL_MISSING
    return DatabaseFailover.PLANNED if old.stopping else DatabaseFailover.UNKNOWN


def cause_text(cause: int) -> str:
    return _CAUSES.get(cause, "it was a manual switchover, or the primary lost its lock")
