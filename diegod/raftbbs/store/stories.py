"""Stores stories: the most recent state transitions of a record, which `diegod story` shows.

Tasks, LRPs, instances, cells and schedules have stories. A key consists of the record's kind, its
name and a sequence number. An instance is named by its LRP and index, so its replacement continues
the same story. A new record has no stored story and costs nothing: its creation is recorded
together with its first change.

A deleted task's story is removed when its guid is no longer reserved. A removed LRP's stories are
removed with its last instance. The story of a cell or a schedule is removed with the record.
"""

import struct
from contextlib import closing
from dataclasses import dataclass
from typing import Protocol

from google.protobuf.timestamp_pb2 import Timestamp

from diegod.raftbbs.core.decision import Row
from diegod.raftbbs.store.environment import ReadTransaction, WriteTransaction
from diegod.raftbbs.store.tables import Tables
from diegod.raftbbs.store.transitions import transition_of
from diegod.v1.record_pb2 import (
    ActualLrp,
    Cell,
    Change,
    DesiredLrp,
    Task,
    TaskSchedule,
    Transition,
)

KEPT = 50  # story lines retained for each task, LRP, instance or cell
_ORDINAL = struct.Struct(">I")


class StoryState(Protocol):
    """The part of a state writer that is needed to write stories."""

    @property
    def tables(self) -> Tables: ...

    @property
    def transaction(self) -> WriteTransaction: ...


@dataclass(frozen=True)
class StoryWriter:
    """A `StoryState` for code that writes records directly, without applying a command."""

    tables: Tables
    transaction: WriteTransaction


def prefix_of(row: Row) -> bytes:
    """Return the key prefix of a record's story, or b"" if such records have no stories."""
    match row:
        case Task():
            return b"t" + _name(row.task_guid)
        case DesiredLrp():
            return b"l" + _name(row.process_guid)
        case ActualLrp():
            return b"i" + _name(row.process_guid) + row.index.to_bytes(4, "big")
        case Cell():
            return b"c" + _name(row.cell_id)
        case TaskSchedule():
            return b"s" + _name(row.name)
    return b""


def _name(name: str) -> bytes:
    return name.encode() + b"\0"  # names never contain a NUL


def read(tables: Tables, transaction: ReadTransaction, row: Row) -> list[Transition]:
    prefix = prefix_of(row)
    stored = transaction.scan(tables.stories, prefix) if prefix else ()
    return [Transition.FromString(value) for _, value in stored]


def record_change(state: StoryState, verb: Change.Verb.ValueType, row: Row, at: Timestamp) -> None:
    """Append a change to a record's story. Call this before writing the record.

    If the story is empty, first add a line for the record's creation.
    """
    prefix = prefix_of(row)
    is_new = verb == Change.CREATED
    if not prefix or (is_new and isinstance(row, Task)):
        return  # a new task has no story: a guid is not reused while its story exists
    if verb == Change.CHANGED and _is_array_progress(row, at):
        return
    transaction, table = state.transaction, state.tables.stories
    last = _last_ordinal(state, prefix)
    if last is None:
        if is_new:
            return
        before = _stored_row(state, row)
        if before is not None:
            creation = transition_of(before, Change.CREATED, began_at(before))
            transaction.put(table, prefix + _ORDINAL.pack(0), _encode(creation))
        last = 0
    ordinal = last + 1
    now = transition_of(row, verb, at)
    transaction.put(table, prefix + _ORDINAL.pack(ordinal), _encode(now))
    if ordinal >= KEPT:
        transaction.delete(table, prefix + _ORDINAL.pack(ordinal - KEPT))


def _is_array_progress(row: Row, at: Timestamp) -> bool:
    """Return whether a task array changed only its counts of tasks, and not its state.

    Such changes are not recorded, because they would push all other lines out of the story.
    """
    return isinstance(row, Task) and row.HasField("array") and row.since != at


def began_at(row: Row) -> Timestamp:
    """Return the record's `since` time, or else its creation time, or else a zero timestamp."""
    match row:
        case Task() | ActualLrp() | Cell() if row.HasField("since"):
            return row.since
        case Task() | DesiredLrp() | TaskSchedule():
            return row.created_at
    return Timestamp()


def forget(tables: Tables, transaction: WriteTransaction, row: Row) -> None:
    _forget_under(tables, transaction, prefix_of(row))


def forget_removed(state: StoryState, row: Row) -> None:
    """Delete the story of a removed cell, schedule or LRP.

    An LRP's stories are retained until its last instance is removed too.
    """
    tables, transaction = state.tables, state.transaction
    match row:
        case Cell() | TaskSchedule():
            forget(tables, transaction, row)
        case DesiredLrp() | ActualLrp():
            name = _name(row.process_guid)
            has_row = tables.desired_lrps.number(transaction, row.process_guid) is not None
            if not has_row and not _has_instances(state, name):
                _forget_under(tables, transaction, b"l" + name)
                _forget_under(tables, transaction, b"i" + name)


def _has_instances(state: StoryState, process: bytes) -> bool:
    with closing(
        state.transaction.scan_stored(state.tables.instances_of_process, process)
    ) as found:
        return next(found, None) is not None


def _forget_under(tables: Tables, transaction: WriteTransaction, prefix: bytes) -> None:
    for key, _ in list(transaction.scan_stored(tables.stories, prefix)):
        transaction.delete(tables.stories, key)


def _last_ordinal(state: StoryState, prefix: bytes) -> int | None:
    """Return the number of a story's last line, or None if the story is empty."""
    key = state.transaction.last_key(state.tables.stories, prefix)
    return None if key is None else int(_ORDINAL.unpack(key[len(prefix) :])[0])


def _stored_row(state: StoryState, row: Row) -> Row | None:
    """Return the currently stored version of a record that is about to be changed."""
    tables, transaction = state.tables, state.transaction
    match row:
        case Task():
            return tables.tasks.get(transaction, row.task_guid)
        case DesiredLrp():
            return tables.desired_lrps.get(transaction, row.process_guid)
        case ActualLrp():
            return tables.actual_lrps.get(transaction, row.instance_guid)
        case Cell():
            return tables.of(Cell).get(transaction, row.cell_id)
        case TaskSchedule():
            return tables.task_schedules.get(transaction, row.name)
    return None


def _encode(transition: Transition) -> bytes:
    return transition.SerializeToString(deterministic=True)
