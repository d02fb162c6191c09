"""The term history: the index of the first entry of each term, retained after log compaction.

In Raft, every leader has all committed entries. If a disk is rolled back, its member forgets
entries that it has acknowledged, so a leader without those entries can be elected. The history lets
another member detect such a leader.
"""

import struct
from bisect import bisect_right
from typing import NamedTuple

TERMS_KEY = b"terms"
_TERMS_MAX = 4096
_START = struct.Struct(">QQ")


class TermStart(NamedTuple):
    entry: int
    term: int


#: The term starts, oldest first. Release 0.3 records none, so early terms can be missing.
TermHistory = tuple[TermStart, ...]


def decode_history(stored: bytes | None, index: int, term: int) -> TermHistory:
    """Decode the term history up to the log entry with this index and term.

    Return an empty history if it does not end in `term`. That happens after the member has run
    release 0.3, which does not record terms.
    """
    starts = (TermStart(*each) for each in _START.iter_unpack(stored or b""))
    history = tuple(each for each in starts if each.entry <= index)
    return history if history and history[-1].term == term else ()


def encode_history(history: TermHistory) -> bytes:
    return b"".join(_START.pack(*each) for each in history[-_TERMS_MAX:])


def start_at(history: TermHistory, index: int) -> TermStart | None:
    """Return the start of the term that contains `index`, or None if the history begins later."""
    at = bisect_right(history, index, key=lambda each: each.entry)
    return history[at - 1] if at else None


def may_contain(history: TermHistory, own: TermHistory, index: int, term: int) -> bool:
    """Return whether another member's log can contain our entry with this index and term.

    `history` is the term history of the other log, and `own` is the history of this member's.
    """
    found = start_at(history, index)
    if found is not None:
        return found.term == term and start_at(own, index) in (None, found)
    return not history or (term < history[0].term and len(history) < _TERMS_MAX)
