"""The persistent log and hard state, and the flaws F10 and F21 of the unmodified library."""

from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from pysyncobj.journal import FileJournal

from diegod.raftbbs.raft.api import Fatal, LogLimits
from diegod.raftbbs.raft.journal import NO_OP, HardState, Journal
from diegod.raftbbs.raft.step_transaction import StepTransaction
from diegod.raftbbs.store.environment import Environment

Damage = Callable[[bytes], bytes]


class Disk:
    """A journal on a store that can be closed and reopened."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.open(create=True)

    def open(self, create: bool = False, **limits: int) -> Journal:
        self.environment = Environment.open(
            self.directory, create=create, durable=False, map_size=16 << 20
        )
        self.transaction = StepTransaction(self.environment)
        self.journal = Journal(self.environment, self.transaction, LogLimits(**limits))
        return self.journal

    def save(self) -> None:
        self.journal.save()
        self.transaction.commit()

    def reopen(self, **limits: int) -> Journal:
        self.close()
        return self.open(create=False, **limits)

    def close(self) -> None:
        self.transaction.abort()
        self.environment.close()

    def damage(self, table: str, key: bytes, how: Damage | None) -> None:
        """Modify a stored value without the journal, or delete it if `how` is None."""
        handle = self.environment.table(table)
        with self.environment.begin_write() as transaction:
            stored = transaction.get(handle, key)
            assert stored is not None
            if how is None:
                transaction.delete(handle, key)
            else:
                transaction.put(handle, key, how(stored))


@pytest.fixture
def disk(tmp_path: Path) -> Iterator[Disk]:
    disk = Disk(tmp_path / "store")
    yield disk
    disk.close()


@pytest.fixture
def full(disk: Disk) -> Disk:
    """A log of ten entries, five committed and three applied, with a vote in term 2."""
    disk.journal.set_term(1, "B")
    for index in range(2, 11):
        disk.journal.add(b"\0entry %d" % index, index, 1)
    disk.journal.set_commit_index(5)
    disk.journal.set_applied_index(3)
    disk.journal.set_term(2, "C")
    disk.save()
    return disk


def key(index: int) -> bytes:
    return index.to_bytes(8, "big")


def test_new_log_contains_only_the_initial_noop(disk: Disk) -> None:
    assert disk.journal[0] == disk.journal[-1] == (NO_OP, 1, 0)
    assert disk.journal.state == HardState()
    disk.save()
    assert len(disk.reopen()) == 1


def test_log_and_hard_state_survive_a_restart(full: Disk) -> None:
    journal = full.reopen()
    assert journal.state == HardState(2, "C", 5, 3)
    assert [journal.entry(index)[0] for index in range(2, 11)] == [
        b"\0entry %d" % index for index in range(2, 11)
    ]
    assert (journal.first_index, journal.last_index, journal.last_term, len(journal)) == (
        1,
        10,
        1,
        10,
    )


def test_uncommitted_transaction_is_lost_on_restart(full: Disk) -> None:
    full.journal.add(b"\0lost", 11, 1)
    full.journal.set_term(9, "A")
    full.journal.save()
    journal = full.reopen()
    assert (journal.last_index, journal.state.term) == (10, 2)


def test_truncation_survives_a_restart(full: Disk) -> None:
    full.journal.truncate_from(7)
    full.journal.add(b"\0other", 7, 2)
    full.save()
    journal = full.reopen()
    assert [entry[1:] for entry in journal[4:]] == [(5, 1), (6, 1), (7, 2)]  # type: ignore[index]


def test_compaction_survives_a_restart(full: Disk) -> None:
    full.journal.compact_to(3)
    assert (full.journal.first_index, len(full.journal)) == (3, 8)
    full.save()
    journal = full.reopen()
    assert (journal.first_index, journal.last_index, len(journal)) == (3, 10, 8)
    assert journal[0] == (b"\0entry 3", 3, 1)
    assert journal[1] == (b"\0entry 4", 4, 1)
    assert journal.has(3, 1)
    assert not journal.has(2, 1)
    assert not journal.has(3, 2)
    with pytest.raises(IndexError):
        journal.entry(2)


def test_uncommitted_compaction_is_rolled_back(full: Disk) -> None:
    full.journal.compact_to(3)
    assert full.reopen().first_index == 1


def test_log_starting_after_the_applied_index_fails_to_open(full: Disk) -> None:
    for index in range(1, 4):
        full.damage("log", key(index), None)
    with pytest.raises(Fatal, match="does not match a log that starts at 4"):
        full.reopen()


@pytest.mark.parametrize(
    ("change", "error"),
    [
        (
            lambda journal: journal.compact_to(4),
            "cannot compact the log to entry 4: .* applied up to 3",
        ),
        (
            lambda journal: (journal.compact_to(3), journal.compact_to(2)),
            "cannot compact the log to entry 2",
        ),
        (lambda journal: journal.truncate_from(5), "cannot truncate entry 5"),
        (lambda journal: journal.add(b"\0", 12, 1), "does not follow"),
        (lambda journal: journal.add(b"\0", 10, 1), "does not follow"),
        (lambda journal: journal.add(b"\0", 11, 0), "does not follow"),
        (lambda journal: journal.set_term(1, None), "cannot decrease from 2 to 1"),
        (lambda journal: journal.set_term(2, "A"), "the vote of term 2 was already cast for C"),
        (lambda journal: journal.set_term(2, None), "the vote of term 2 was already cast for C"),
        (lambda journal: journal.set_commit_index(4), "cannot change from 5 to 4"),
        (lambda journal: journal.set_commit_index(11), "the log ends at 10"),
        (lambda journal: journal.set_applied_index(2), "cannot be 2"),
        (lambda journal: journal.set_applied_index(6), "cannot be 6"),
    ],
)
def test_changes_that_violate_raft_invariants_are_fatal(
    full: Disk, change: Callable[[Journal], None], error: str
) -> None:
    with pytest.raises(Fatal, match=error):
        change(full.journal)


def test_an_index_outside_the_log_is_an_error(full: Disk) -> None:
    for index in (0, -1, 11):
        with pytest.raises(IndexError):
            full.journal.entry(index)


def test_reading_a_range_of_entries_to_apply_is_limited_by_count_and_bytes(full: Disk) -> None:
    journal = full.reopen(apply_entries=3)
    to_apply, to_send = journal[3:9], journal[3:]
    assert [entry[1] for entry in to_apply] == [4, 5, 6]  # type: ignore[index]
    assert [entry[1] for entry in to_send] == [4, 5, 6, 7, 8, 9, 10]  # type: ignore[index]
    assert len(full.reopen(apply_bytes=1)[3:9]) == 2


def test_memory_keeps_only_the_newest_entries(disk: Disk, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("diegod.raftbbs.raft.journal._RECENT_BYTES_MAX", 10_000)
    for index in range(2, 102):
        disk.journal.add(b"\0" * 1000, index, 1)
    assert len(disk.journal._recent) == 10
    assert disk.journal.entry(2) == (b"\0" * 1000, 2, 1)


def flip_last(stored: bytes) -> bytes:
    return stored[:-1] + bytes([stored[-1] ^ 1])


@pytest.mark.parametrize(
    ("table", "at", "how", "error"),
    [
        ("log", key(4), flip_last, "entry 4 of the log has a wrong checksum"),
        ("log", key(10), flip_last, "entry 10 of the log has a wrong checksum"),
        ("log", key(4), None, "the log has a gap"),
        ("log", key(10), None, None),
        ("meta", b"raft", flip_last, "term and vote have a wrong checksum"),
        ("meta", b"raft", lambda stored: stored[:9], "term and vote have a wrong checksum"),
        ("meta", b"raft", None, "the log has no term and vote"),
    ],
)
def test_damaged_store_fails_to_open(
    full: Disk, table: str, at: bytes, how: Damage | None, error: str | None
) -> None:
    """F10c, F10d. The journal cannot detect a missing last entry; comparing state hashes can."""
    full.damage(table, at, how)
    if error is None:
        assert full.reopen().last_index == 9
    else:
        with pytest.raises(Fatal, match=error):
            full.reopen()


def test_entry_stored_at_the_wrong_index_fails_its_checksum(full: Disk) -> None:
    with full.environment.begin_read() as transaction:
        other = transaction.get(full.environment.table("log"), key(5))
    full.damage("log", key(6), lambda stored: other or b"")
    with pytest.raises(Fatal, match="entry 6 of the log has a wrong checksum"):
        full.reopen()


@pytest.mark.parametrize("from_index", [2, 5])
def test_opening_fails_if_the_commit_index_is_beyond_the_log(full: Disk, from_index: int) -> None:
    """F21: new entries would be treated as committed."""
    for index in range(from_index, 11):
        full.damage("log", key(index), None)
    with pytest.raises(Fatal, match=f"does not match a log that ends at {from_index - 1}"):
        full.reopen()


def test_opening_fails_if_a_member_has_run_before_but_its_log_is_empty(full: Disk) -> None:
    for index in range(1, 11):
        full.damage("log", key(index), None)
    with pytest.raises(Fatal, match="the log is empty, but this member has run before"):
        full.reopen()


def test_unpatched_pysyncobj_loses_entries_in_a_crash_during_compaction(tmp_path: Path) -> None:
    """F10a: the file is emptied and written again in place."""
    journal = FileJournal(str(tmp_path / "journal"))
    for index in range(1, 101):
        journal.add(b"x", index, 1)
    add = journal.add
    written: list[object] = []

    def die(*entry: object) -> None:
        if len(written) == 30:
            raise KeyboardInterrupt
        written.append(entry)
        add(*entry)

    journal.add = die
    with pytest.raises(KeyboardInterrupt):
        journal.deleteEntriesTo(10)
    journal._destroy()
    assert len(FileJournal(str(tmp_path / "journal"))) == 30  # 90 entries should remain


def test_unpatched_pysyncobj_does_not_detect_a_damaged_journal(tmp_path: Path) -> None:
    """F10c, F10d: there is no checksum, and an unreadable vote is treated as never cast."""
    path = tmp_path / "journal"
    journal = FileJournal(str(path))
    journal.add(b"good", 1, 7)
    journal.setCurrentTerm(7, "B")
    journal._destroy()
    path.write_bytes(path.read_bytes().replace(b"good", b"evil"))
    meta = path.with_suffix(".meta")
    meta.write_bytes(meta.read_bytes()[:5])
    damaged = FileJournal(str(path))
    assert damaged[0][0] == b"evil"
    assert (damaged.getCurrentTerm(), damaged.getVotedForNodeId()) == (0, None)
