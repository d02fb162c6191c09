"""Log compaction of applied entries."""

from itertools import pairwise

import pytest

from diegod.raftbbs.raft.api import AnswerStatus, LogLimits, Timing
from tests.unit.raftbbs.raft.behind import WRITTEN, leave_behind
from tests.unit.raftbbs.raft.lab import Lab, lab
from tests.unit.raftbbs.raft.raw_library import raw_cluster


def test_log_is_compacted_in_batches_and_retains_recent_entries() -> None:
    with lab("A", limits=LogLimits(log_kept_entries=10, log_cut_entries=4)) as cluster:
        firsts = []
        for number in range(30):
            cluster.step("A", b"%d" % number)
            cluster.settle(rounds=1)
            view = cluster.leadership("A")
            firsts.append(view.log_first)
            assert view.applied_index - view.log_first >= 10 or view.log_first == 1
        assert sorted(set(firsts)) == [1, 5, 9, 13, 17, 21]
        cluster.crash("A")
        cluster.start("A")
        assert cluster.leadership("A").log_first == 21
        assert len(cluster.applied("A")) == 30


def test_backlog_is_compacted_by_one_batch_per_step() -> None:
    with lab("A", limits=LogLimits(log_kept_entries=4, log_cut_entries=4)) as cluster:
        cluster.settle()
        cluster.step("A", *(b"%d" % number for number in range(40)))
        firsts = []
        for _ in range(12):
            cluster.step("A")
            firsts.append(cluster.leadership("A").log_first)
        assert {after - before for before, after in pairwise(firsts)} == {0, 4}
        assert firsts[-1] > 30


def test_compaction_is_rolled_back_if_its_transaction_fails() -> None:
    with lab("A", limits=LogLimits(log_kept_entries=4, log_cut_entries=1)) as cluster:
        cluster.settle()
        for number in range(9):
            cluster.step("A", b"%d" % number)
        before = cluster.leadership("A").log_first
        cluster.members["A"].environment.before_commit = lambda: 1 / 0  # type: ignore[assignment]
        with pytest.raises(ZeroDivisionError):
            cluster.step("A", b"lost")
        assert cluster["A"]._journal.first_index > before > 1
        cluster.crash("A")
        cluster.members["A"] = cluster.member_class(cluster, "A")
        assert cluster.leadership("A").log_first == before


def test_unapplied_entries_are_never_compacted() -> None:
    limits = LogLimits(log_kept_entries=0, log_cut_entries=1, apply_entries=1)
    with lab("A", limits=limits) as cluster:
        cluster.settle()
        cluster.step("A", *(b"%d" % number for number in range(9)))
        for _ in range(12):
            view = cluster.step("A").leadership
            assert view.log_first <= view.applied_index
        assert len(cluster.applied("A")) == 9


def test_follower_that_lacks_only_retained_entries_needs_no_snapshot() -> None:
    with lab(limits=LogLimits(log_kept_entries=50, log_cut_entries=2)) as cluster:
        cluster.elect("A", "BC")
        cluster.settle()
        cluster.isolate("C")
        for payload in WRITTEN:
            cluster.step("A", payload)
        cluster.settle("AB")
        cluster.join("C")
        cluster.settle()
        assert cluster.applied("C") == WRITTEN
        assert cluster.notices == cluster.replaced == []


def test_unpatched_pysyncobj_follower_two_entries_behind_needs_a_snapshot() -> None:
    """F16: compaction keeps two entries."""
    with raw_cluster() as raw:
        raw.elect("A", "BC")
        raw.settle("ABC")
        raw.link("A", "C", up=False)
        raw["A"].put(b"one")
        raw["A"].put(b"two")
        raw.settle("AB")
        raw["A"].forceLogCompaction()
        raw.settle("AB")
        raw.link("A", "C")
        raw.tick("A")
        sent = raw.messages("A", "C")
        assert sent
        assert all("serialized" in message for message in sent)


def test_unused_snapshot_is_deleted_and_compaction_resumes(lagging: Lab) -> None:
    lagging.join("C")
    lagging.settle(rounds=60)
    pinned = lagging["A"]._upload.pinned_index
    assert pinned is not None
    for number in range(30):
        lagging.step("A", b"more%d" % number)
        lagging.settle(rounds=1)
    assert lagging.leadership("A").log_first <= pinned < lagging.leadership("B").log_first
    assert lagging["A"]._upload._directory.exists()
    lagging.now += Timing().snapshot_kept_s
    lagging.settle()
    assert lagging["A"]._upload.pinned_index is None
    assert not lagging["A"]._upload._directory.exists()
    for number in range(20):
        lagging.step("A", b"still more%d" % number)
        lagging.settle(rounds=1)
    assert lagging.leadership("A").log_first > pinned


def test_snapshot_does_not_block_compaction_once_the_log_is_half_full() -> None:
    limits = LogLimits(40, 4, 2, snapshot_chunk_bytes=8 << 10)
    with lab(limits=limits) as cluster:
        leave_behind(cluster)
        cluster.join("C")
        cluster.settle(rounds=3)
        cluster.crash("C")
        for number in range(60):
            cluster.step("A", b"more%d" % number)
            cluster.settle("AB", rounds=1)
        assert {answer.status for answer in cluster.answers.values()} == {AnswerStatus.OK}
        cluster.start("C")
        cluster.settle(rounds=90)
        assert cluster.replaced == ["C"]
        assert len(cluster.applied("C")) == 80
