"""Decides which entries of an AppendEntries message a follower may accept. It does no I/O.

PySyncObj truncates its log after the message's previous index, even if its log matches the
leader's, and then reports its own last index as matching (flaw F3 in the package docstring). So
PySyncObj receives a rewritten message that truncates only conflicting entries. Its reply is
corrected to the last index that the message shows to match.

The start of a log may have been compacted. Compacted entries were applied, so they were committed
and are in every later leader's log. They are treated as matching, unless their term is known to
differ (`Journal.require_compacted`).
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Protocol

from diegod.internal.v1.raft_pb2 import AppendEntries, LogEntry
from diegod.raftbbs.raft.api import Diverged


class LogView(Protocol):
    @property
    def first_index(self) -> int: ...

    @property
    def last_index(self) -> int: ...

    def term_at(self, index: int) -> int: ...


@dataclass(frozen=True, slots=True)
class Accept:
    """The decision to accept an AppendEntries message.

    After `entries` are written behind `previous_index`, the follower's log matches the leader's up
    to the index `match`.
    """

    previous_index: int
    previous_term: int
    entries: Sequence[LogEntry]
    match: int
    commit_index: int


@dataclass(frozen=True, slots=True)
class Retry:
    """An append that failed the consistency check. The leader should retry from `next_index`."""

    next_index: int


def reconcile(log: LogView, commit_index: int, message: AppendEntries) -> Accept | Retry:
    """Decide which entries to append, or from where the leader should retry.

    The message must have passed `frames.check`. Raise Diverged if it conflicts with a committed
    entry.
    """
    previous = message.previous_index
    if previous > log.last_index:
        return Retry(log.last_index + 1)
    is_compacted = previous < log.first_index
    if not is_compacted and log.term_at(previous) != message.previous_term:
        if previous <= commit_index:
            raise Diverged(previous)
        return Retry(_start_of_term(log, previous, commit_index))
    return _accept(log, commit_index, message)


def _accept(log: LogView, commit_index: int, message: AppendEntries) -> Accept:
    entries = message.entries
    known = _count_existing(log, entries)
    if known < len(entries) and entries[known].index <= commit_index:
        raise Diverged(entries[known].index)
    match = max(entries[-1].index if entries else message.previous_index, log.first_index)
    last_known = entries[known - 1] if known else None
    previous, term = (
        (last_known.index, last_known.term)
        if last_known
        else (message.previous_index, message.previous_term)
    )
    if known == len(entries) and previous < log.last_index:
        # do not truncate the later entries
        previous, term = log.last_index, log.term_at(log.last_index)
    return Accept(previous, term, entries[known:], match, min(message.commit_index, match))


def _count_existing(log: LogView, entries: Sequence[LogEntry]) -> int:
    """Return how many entries at the start of the message are already in the log."""
    known = 0
    for entry in entries:
        is_compacted = entry.index < log.first_index
        if entry.index > log.last_index or not (
            is_compacted or log.term_at(entry.index) == entry.term
        ):
            break
        known += 1
    return known


def _start_of_term(log: LogView, index: int, commit_index: int) -> int:
    """Return the index of the first uncommitted entry that has the same term as entry `index`.

    The leader retries from there, and so skips the whole conflicting term at once.
    """
    term = log.term_at(index)
    while index - 1 > commit_index and log.term_at(index - 1) == term:
        index -= 1
    return index
