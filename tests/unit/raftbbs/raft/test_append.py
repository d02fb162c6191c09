"""How a follower handles AppendEntries, and the flaws F3 and F12d of the unmodified library."""

from dataclasses import dataclass

import pytest

from diegod.internal.v1.raft_pb2 import AppendEntries, LogEntry, RaftFrame
from diegod.raftbbs.raft.api import Fatal
from diegod.raftbbs.raft.append import Accept, Retry, reconcile
from tests.unit.raftbbs.raft.lab import lab
from tests.unit.raftbbs.raft.raw_library import SUCCESS, raw_cluster


@dataclass
class Log:
    """A fake log with the terms of entries 1, 2, …. Those before `first_index` are compacted."""

    terms: list[int]
    first_index: int = 1

    @property
    def last_index(self) -> int:
        return len(self.terms)

    def term_at(self, index: int) -> int:
        assert index >= self.first_index
        return self.terms[index - 1]


def message(previous: int, previous_term: int, *terms: int, commit: int = 0) -> AppendEntries:
    entries = [
        LogEntry(index=previous + 1 + n, term=term, command=b"\0") for n, term in enumerate(terms)
    ]
    return AppendEntries(
        term=9,
        commit_index=commit,
        has_previous=True,
        previous_index=previous,
        previous_term=previous_term,
        entries=entries,
    )


def summary(verdict: Accept | Retry) -> tuple[int, ...]:
    """Return (previous index, previous term, entries, match, commit index) or (retry index,)."""
    if isinstance(verdict, Retry):
        return (verdict.next_index,)
    return (
        verdict.previous_index,
        verdict.previous_term,
        len(verdict.entries),
        verdict.match,
        verdict.commit_index,
    )


@pytest.mark.parametrize(
    ("terms", "commit", "sent", "expected"),
    [
        ([0, 1], 1, message(2, 1), (2, 1, 0, 2, 0)),
        ([0, 1], 1, message(2, 1, 1, 1, commit=9), (2, 1, 2, 4, 4)),
        ([0, 1, 1], 1, message(2, 1, 1, 1, commit=3), (3, 1, 1, 4, 3)),
        ([0, 1, 1, 1, 1], 1, message(2, 1, 1, commit=9), (5, 1, 0, 3, 3)),
        ([0, 1, 1, 1], 2, message(2, 1, commit=9), (4, 1, 0, 2, 2)),
        ([0, 1, 1, 1], 2, message(2, 1, 1, 2, commit=2), (3, 1, 1, 4, 2)),
        ([0, 1], 1, message(5, 1, 1), (3,)),
        ([0, 1, 2, 2, 2], 2, message(5, 3, 3), (3,)),
        ([0, 1, 2, 2, 2], 4, message(5, 3, 3), (5,)),
    ],
    ids=[
        "heartbeat",
        "new entries, commit no further than they prove",
        "the first is known",
        "all are known: what follows stays, and is not claimed",
        "a heartbeat behind the end commits no further than it proves",
        "a conflict is cut, and only that",
        "a gap: retry at our end",
        "a conflict at the previous entry: retry where its term began",
        "but never below what is committed",
    ],
)
def test_follower_acknowledges_only_entries_known_to_match_the_leaders(
    terms: list[int], commit: int, sent: AppendEntries, expected: tuple[int, ...]
) -> None:
    assert summary(reconcile(Log(terms), commit, sent)) == expected


@pytest.mark.parametrize("sent", [message(2, 2), message(1, 0, 2), message(1, 0, 1, 2)])
def test_conflict_with_a_committed_entry_is_fatal(sent: AppendEntries) -> None:
    with pytest.raises(Fatal, match="committed"):
        reconcile(Log([0, 1, 1]), 3, sent)


@pytest.mark.parametrize(
    ("sent", "expected"),
    [
        (message(1, 0), (6, 1, 0, 4, 0)),
        (message(1, 0, 1, 1, commit=3), (6, 1, 0, 4, 3)),
        (message(2, 1, 1, 1, 1, 1, 2, commit=7), (6, 1, 1, 7, 7)),
        (message(2, 1, 1, 1, 1, 2, commit=5), (5, 1, 1, 6, 5)),
        (message(4, 1, 1, commit=5), (6, 1, 0, 5, 5)),
    ],
    ids=[
        "a heartbeat from before our log: it agrees up to where ours begins",
        "entries from before our log are known",
        "from before it until behind its end",
        "a conflict behind it",
        "where it begins",
    ],
)
def test_compacted_entries_are_treated_as_matching(
    sent: AppendEntries, expected: tuple[int, ...]
) -> None:
    log = Log([0, 1, 1, 1, 1, 1], first_index=4)
    assert summary(reconcile(log, 5, sent)) == expected


def test_unpatched_pysyncobj_loses_acknowledged_entries_on_a_resent_append() -> None:
    """F3: with one lost connection and two outstanding resets, 14 committed entries vanish."""
    with raw_cluster(appendEntriesBatchSizeBytes=400) as raw:
        raw.elect("A", "BC")
        raw.settle("ABC")
        raw.link("A", "C", up=False)
        raw["A"].put(b"x" * 60)
        raw.tick("A")
        raw.tick("A")
        raw.link("A", "B", up=False)
        raw.link("A", "B")
        raw.tick("A")
        raw.tick("A")
        raw.pump("A", "B")
        raw.pump("B", "A", 1)
        acknowledged: list[bytes] = []
        for number in range(20):
            raw["A"].put(
                b"x" * 60 + b"%d" % number,
                lambda result, reason: acknowledged.append(result) if reason == SUCCESS else None,
            )
        raw.tick("A")
        raw.tick("A")
        raw.pump("A", "B")
        raw.tick("B")
        raw.pump("B", "A", 1)
        raw.tick("A")
        raw.pump("B", "A")
        raw.tick("A")
        assert len(acknowledged) == 20
        raw.pump("A", "B", 1)
        raw.tick("B")
        raw.link("A", "B", up=False)
        raw.elect("B", "C")
        raw.settle("BC")
        assert len(set(acknowledged) - set(raw["C"].applied)) > 10


def test_resent_entries_do_not_truncate_the_followers_log() -> None:
    with lab() as cluster:
        cluster.elect("A", "BC")
        cluster.settle()
        for number in range(12):
            cluster.step("A", b"%d" % number)
        cluster.settle()
        follower, end = cluster["B"], cluster.leadership("B").log_last
        old = cluster["A"]._journal.entry(end - 9)
        resent = AppendEntries(
            term=1,
            commit_index=1 << 40,
            has_previous=True,
            previous_index=old[1],
            previous_term=old[2],
            entries=[
                LogEntry(index=i, term=t, command=c)
                for c, i, t in (cluster["A"]._journal.entry(end - n) for n in range(8, 4, -1))
            ],
            round=1,
        )
        cluster.queues["A", "B"].clear()
        cluster.queues["A", "B"].append(RaftFrame(append_entries=resent))
        cluster.pump("A", "B")
        result = cluster.step("B")
        assert follower.leadership().log_last == end
        [(_, reply)] = result.outbox
        assert reply.append_reply.success
        assert reply.append_reply.next_index == end - 4


def _conflict(entries: int) -> int:
    """Return the heartbeats that a member with this many conflicting entries needs to catch up."""
    with lab() as cluster:
        cluster.elect("A", "BC")
        cluster.settle()
        cluster.isolate("A")
        for number in range(entries):
            cluster.step("A", b"lost%d" % number)
        cluster.elect("B", "C")
        for number in range(entries + 20):
            cluster.step("B", b"kept%d" % number)
        cluster.settle("BC")
        while cluster.step("B", seconds=0.3).leadership.leads:
            cluster.queues["B", "C"].clear()
        cluster.elect("C", "B")  # C starts sending from its last index, which is past A's
        cluster.settle("BC")
        cluster.join("A")
        for heartbeats in range(100):
            if cluster.applied("A") == cluster.applied("B") and len(cluster.applied("A")) > entries:
                return heartbeats
            cluster.settle(rounds=1)
        raise AssertionError(cluster.leadership("A"))


def test_unpatched_pysyncobj_resolves_one_conflicting_entry_per_heartbeat() -> None:
    """F12d: 100 conflicting entries take more than 100 heartbeats to resolve."""
    with raw_cluster() as raw:
        raw.elect("A", "BC")
        raw.settle("ABC")
        raw.link("A", "B", up=False)
        raw.link("A", "C", up=False)
        for _ in range(100):
            raw["A"].put(b"lost")
        raw.settle("A")
        raw.elect("B", "C")
        for _ in range(120):
            raw["B"].put(b"kept")
        raw.settle("BC")
        raw.elect("C", "B")
        raw.link("A", "B")
        raw.link("A", "C")
        for _ in range(100):
            raw.settle("ABC", rounds=1)
        assert raw["A"].applied != raw["B"].applied


def test_log_conflict_is_resolved_one_term_per_heartbeat() -> None:
    assert _conflict(100) < 10
