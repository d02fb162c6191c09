"""The first entry of each term, which a member retains after it has compacted its log.

In Raft, every leader has all committed entries. That no longer holds if a disk is rolled back,
since its member forgets what it has acknowledged. The history lets another member detect such a
leader.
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
    """Return the history up to this entry, or none if release 0.3 has added a term meanwhile."""
    starts = (TermStart(*each) for each in _START.iter_unpack(stored or b""))
    history = tuple(each for each in starts if each.entry <= index)
    return history if history and history[-1].term == term else ()


def encode_history(history: TermHistory) -> bytes:
    return b"".join(_START.pack(*each) for each in history[-_TERMS_MAX:])


def start_at(history: TermHistory, index: int) -> TermStart | None:
    """Return the start of this entry's term, or None if the history begins later."""
    at = bisect_right(history, index, key=lambda each: each.entry)
    return history[at - 1] if at else None


def may_contain(history: TermHistory, own: TermHistory, index: int, term: int) -> bool:
    """Return whether a log with this history can contain an entry of this member's log."""
    found = start_at(history, index)
    if found is not None:
        return found.term == term and start_at(own, index) in (None, found)
    return not history or (term < history[0].term and len(history) < _TERMS_MAX)
