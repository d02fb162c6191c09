"""Raft's persistent state: the log, the term, the vote, the commit index and the applied index.

Table `log` maps a be64 index to term, checksum and command. Key `raft` in table `meta` holds
checksum, term, commit index, applied index and vote. All of this is written in the step's
transaction, together with the entries' state changes, so a crash cannot separate them.

The journal is also the last safety check. Whatever the library requests, a vote is cast once per
term, the term and the commit index never decrease, and no committed entry is truncated. Only the
newest entries of the log are held in memory.
"""

import struct
import zlib
from dataclasses import dataclass, replace

from diegod.raftbbs.raft.api import Diverged, Fatal, LogLimits
from diegod.raftbbs.raft.step_transaction import StepTransaction
from diegod.raftbbs.raft.term_history import (
    TERMS_KEY,
    TermHistory,
    TermStart,
    decode_history,
    encode_history,
    start_at,
)
from diegod.raftbbs.store.environment import Environment, ReadTransaction, Table, WriteTransaction
from diegod.raftbbs.store.identity import META_TABLE

REGULAR = b"\x00"
NO_OP = b"\x01"
LOG_TABLE = "log"

Entry = tuple[bytes, int, int]
"""A log entry in the library's layout: (command, index, term). A command starts with a type byte.
"""

FIRST_INDEX = 1  # index of the no-op entry that starts every new log
_FIRST_ENTRY: Entry = (NO_OP, FIRST_INDEX, 0)
_STATE_KEY = b"raft"
_KEY = struct.Struct(">Q")
_RECORD = struct.Struct(">QI")  # term, checksum
_STATE = struct.Struct(">IQQQ")  # checksum, term, commit index, applied index

_READ_ENTRIES_MAX = 4096  # per slice that is read for sending
_READ_BYTES_MAX = 4 << 20
_RECENT_ENTRIES_MAX = 8192
_RECENT_BYTES_MAX = 16 << 20
_CHECKED_AT_START = 1000  # applied entries verified at startup, plus all unapplied ones


@dataclass(frozen=True, slots=True)
class HardState:
    """A member's persistent term, vote, commit index and applied index."""

    term: int = 0
    voted_for: str | None = None
    commit_index: int = FIRST_INDEX
    applied_index: int = FIRST_INDEX


def read_hard_state(transaction: ReadTransaction, meta: Table) -> HardState | None:
    """Return a store's hard state, or None if its member has never run. Safe in any thread."""
    stored = transaction.get(meta, _STATE_KEY)
    return None if stored is None else _decode_state(stored)


def write_hard_state(transaction: WriteTransaction, meta: Table, state: HardState) -> None:
    transaction.put(meta, _STATE_KEY, _encode_state(state))


def read_term(transaction: ReadTransaction, log: Table, index: int) -> int:
    """Return the term of the entry at `index`."""
    return _decode_entry(_stored(transaction, log, index), index)[2]


def read_entry(transaction: ReadTransaction, log: Table, index: int) -> Entry:
    """Return the entry at `index`. Raise Fatal if it is missing or has a wrong checksum."""
    return _decode_entry(_stored(transaction, log, index), index)


def last_index(transaction: ReadTransaction, log: Table) -> int:
    """Return the index of the last entry, or 0 if the log is empty."""
    key = transaction.last_key(log)
    return 0 if key is None else int(_KEY.unpack(key)[0])


def keep_only(transaction: WriteTransaction, log: Table, index: int) -> None:
    """Delete all entries except the one at `index`."""
    stored = _stored(transaction, log, index)
    transaction.clear(log)
    transaction.put(log, _KEY.pack(index), stored)


class Journal:
    """The log as a sequence whose first element is the entry with index `first_index`."""

    def __init__(
        self, environment: Environment, transaction: StepTransaction, limits: LogLimits
    ) -> None:
        self._log = environment.table(LOG_TABLE)
        self._meta = environment.table(META_TABLE)
        self._transaction = transaction
        self._limits = limits
        self._recent: dict[int, Entry] = {}
        self._recent_bytes = 0
        self._saved = read_hard_state(transaction.reader, self._meta)
        self.state = self._saved or HardState()
        self._first = self._last = _FIRST_ENTRY
        if self._saved is None:
            self._bootstrap()
        else:
            self._check()
        stored = transaction.reader.get(self._meta, TERMS_KEY)
        self.terms = decode_history(stored, self.last_index, self.last_term)
        if stored and not self.terms:
            self._set_terms(())

    # The sequence interface that the library reads.

    def __len__(self) -> int:
        return self._last[1] - self.first_index + 1

    def __getitem__(self, item: int | slice) -> Entry | list[Entry]:
        """Return one entry or a list of entries, by position. Position -1 is the last entry.

        PySyncObj reads `log[a:b]` to apply entries, and `log[a:]` to send them. Both results are
        limited to the entries and bytes that one step may handle; PySyncObj requests the rest
        later.
        """
        if isinstance(item, slice):
            start = self.first_index + item.start
            if item.stop is None:
                return self._read(start, self.last_index + 1, _READ_ENTRIES_MAX, _READ_BYTES_MAX)
            stop = min(self.first_index + item.stop, self.last_index + 1)
            return self._read(start, stop, self._limits.apply_entries, self._limits.apply_bytes)
        if item == -1:
            return self._last
        return self._first if item == 0 else self.entry(self.first_index + item)

    @property
    def first_index(self) -> int:
        """The index of the oldest entry. Earlier entries were applied and compacted."""
        return self._first[1]

    @property
    def last_index(self) -> int:
        return self._last[1]

    @property
    def last_term(self) -> int:
        return self._last[2]

    def term_at(self, index: int) -> int:
        """Return the term of the entry at `index`, which must be in the log."""
        return self.entry(index)[2]

    def has(self, index: int, term: int) -> bool:
        """Return whether the log has an entry with this index and term.

        By Raft's log matching property, two logs that share such an entry match up to that entry.
        """
        return self.first_index <= index <= self.last_index and self.term_at(index) == term

    def require_compacted(self, index: int, term: int) -> None:
        """Raise Diverged if this member compacted the entry at `index`, and it had another term.

        The compacted entry's term is inferred from the term history and the log's first entry.
        """
        if FIRST_INDEX < index < self.first_index:
            known = start_at(self.terms, index)
            if term > self._first[2] or (known is not None and known.term != term):
                raise Diverged(index)

    def entry(self, index: int) -> Entry:
        """Return the entry at `index`. Verify its checksum if it is read from disk."""
        if index == self._last[1]:
            return self._last
        recent = self._recent.get(index)
        return recent if recent is not None else self._load(index)

    # Changes. They become durable when the step commits.

    def add(self, command: bytes, index: int, term: int) -> None:
        """Append the next entry."""
        if index != self.last_index + 1 or term < self.last_term:
            raise Fatal(f"entry {index} of term {term} does not follow {self._last[1:]}")
        self._transaction.writer.put(
            self._log, _KEY.pack(index), _encode_entry(command, index, term), append=True
        )
        if term > self.last_term:
            self._set_terms((*self.terms, TermStart(index, term)))
        self._remember((command, index, term))

    def truncate_from(self, index: int) -> None:
        """Truncate the log from `index`, inclusive. Raise Fatal if that entry is committed."""
        if index <= self.state.commit_index:
            raise Fatal(
                f"cannot truncate entry {index}: the commit index is {self.state.commit_index}"
            )
        for removed in range(index, self.last_index + 1):
            self._transaction.writer.delete(self._log, _KEY.pack(removed))
            self._forget(removed)
        self._last = self._recent.get(index - 1) or self._fetch(index - 1)
        self._set_terms(tuple(each for each in self.terms if each.entry < index))

    def _set_terms(self, terms: TermHistory) -> None:
        self.terms = terms
        self._transaction.writer.put(self._meta, TERMS_KEY, encode_history(terms))

    def compact_to(self, index: int) -> None:
        """Compact the log so that it starts at `index`, which must be applied."""
        if not self.first_index <= index <= self.state.applied_index:
            raise Fatal(
                f"cannot compact the log to entry {index}: it starts at {self.first_index} and is "
                f"applied up to {self.state.applied_index}"
            )
        first = self.entry(index)
        for removed in range(self.first_index, index):
            self._transaction.writer.delete(self._log, _KEY.pack(removed))
            self._forget(removed)
        self._first = first

    def set_term(self, term: int, voted_for: str | None) -> None:
        """Set the term and vote. Raise Fatal if the term decreases or a cast vote changes."""
        state = self.state
        if term < state.term:
            raise Fatal(f"the term cannot decrease from {state.term} to {term}")
        if term == state.term and state.voted_for not in (None, voted_for):
            raise Fatal(f"the vote of term {term} was already cast for {state.voted_for}")
        self.state = replace(state, term=term, voted_for=voted_for)

    def set_commit_index(self, index: int) -> None:
        if not self.state.commit_index <= index <= self.last_index:
            raise Fatal(
                f"the commit index cannot change from {self.state.commit_index} to {index}: the "
                f"log ends at {self.last_index}"
            )
        if index != self.state.commit_index:
            self.state = replace(self.state, commit_index=index)

    def set_applied_index(self, index: int) -> None:
        if not self.state.applied_index <= index <= self.state.commit_index:
            raise Fatal(f"the applied index cannot be {index}: {self.state}")
        if index != self.state.applied_index:
            self.state = replace(self.state, applied_index=index)

    def save(self) -> None:
        """Write the hard state if it has changed. Call this before each step commits."""
        if self.state != self._saved:
            write_hard_state(self._transaction.writer, self._meta, self.state)
            self._saved = self.state

    # Reading and checking.

    def _read(self, start: int, stop: int, entries_max: int, bytes_max: int) -> list[Entry]:
        """Return the entries in [start, stop), up to `entries_max` entries and `bytes_max` bytes.

        The first two entries are returned even if they exceed these limits.
        """
        found: list[Entry] = []
        size = 0
        for index in range(start, stop):
            entry = self.entry(index)
            size += len(entry[0])
            if len(found) >= 2 and (size > bytes_max or len(found) >= entries_max):
                break
            found.append(entry)
        return found

    def _load(self, index: int) -> Entry:
        if not self.first_index <= index <= self.last_index:
            raise IndexError(index)
        return self._fetch(index)

    def _fetch(self, index: int) -> Entry:
        stored = _stored(self._transaction.reader, self._log, index)
        return _decode_entry(stored, index)

    def _remember(self, entry: Entry) -> None:
        self._last = entry
        self._recent[entry[1]] = entry
        self._recent_bytes += len(entry[0])
        while len(self._recent) > _RECENT_ENTRIES_MAX or self._recent_bytes > _RECENT_BYTES_MAX:
            self._forget(next(iter(self._recent)))

    def _forget(self, index: int) -> None:
        entry = self._recent.pop(index, None)
        if entry is not None:
            self._recent_bytes -= len(entry[0])

    def _bootstrap(self) -> None:
        """Write the first entry of a new store's log."""
        if self._transaction.reader.count(self._log):
            raise Fatal("the log has no term and vote: the store is damaged")
        command, index, term = _FIRST_ENTRY
        self._transaction.writer.put(
            self._log, _KEY.pack(index), _encode_entry(command, index, term)
        )

    def _check(self) -> None:
        """Load the first and last entries and verify the recent ones. Raise Fatal on damage."""
        reader = self._transaction.reader
        first_key, last_key = reader.first_key(self._log), reader.last_key(self._log)
        if first_key is None or last_key is None:
            raise Fatal("the log is empty, but this member has run before: the store is damaged")
        first_index, last_index = _KEY.unpack(first_key)[0], _KEY.unpack(last_key)[0]
        if reader.count(self._log) != last_index - first_index + 1:
            raise Fatal("the log has a gap: the store is damaged")
        self._first, self._last = self._fetch(first_index), self._fetch(last_index)
        state = self.state
        if first_index > state.applied_index:
            raise Fatal(
                f"{state} does not match a log that starts at {first_index}: the store is damaged"
            )
        if not (state.applied_index <= state.commit_index <= last_index):
            raise Fatal(
                f"{state} does not match a log that ends at {last_index}: the store is damaged"
            )
        if state.term < self.last_term:
            raise Fatal(
                f"term {state.term} is older than the log's {self.last_term}: the store is damaged"
            )
        for index in range(max(first_index, state.applied_index - _CHECKED_AT_START), last_index):
            self._load(index)


def _stored(transaction: ReadTransaction, log: Table, index: int) -> bytes:
    stored = transaction.get(log, _KEY.pack(index))
    if stored is None:
        raise Fatal(f"entry {index} is missing from the log: the store is damaged")
    return stored


def _checksum(command: bytes, index: int, term: int) -> int:
    return zlib.crc32(command, zlib.crc32(b"%d %d" % (index, term)))


def _encode_entry(command: bytes, index: int, term: int) -> bytes:
    return _RECORD.pack(term, _checksum(command, index, term)) + command


def _decode_entry(payload: bytes, index: int) -> Entry:
    term, checksum = _RECORD.unpack_from(payload)
    command = payload[_RECORD.size :]
    if checksum != _checksum(command, index, term):
        raise Fatal(f"entry {index} of the log has a wrong checksum: the store is damaged")
    return command, index, term


def _encode_state(state: HardState) -> bytes:
    vote = b"" if state.voted_for is None else b"v" + state.voted_for.encode()
    body = _STATE.pack(0, state.term, state.commit_index, state.applied_index)[4:] + vote
    return zlib.crc32(body).to_bytes(4, "big") + body


def _decode_state(payload: bytes) -> HardState:
    if len(payload) < _STATE.size or zlib.crc32(payload[4:]) != int.from_bytes(payload[:4], "big"):
        raise Fatal("term and vote have a wrong checksum: the store is damaged")
    _, term, commit_index, applied_index = _STATE.unpack_from(payload)
    vote = payload[_STATE.size :]
    return HardState(term, vote[1:].decode() if vote else None, commit_index, applied_index)
