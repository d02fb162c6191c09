"""Engine steps: their cost, their guarantees, and crash recovery."""

import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from diegod.raftbbs.raft.api import (
    COMMAND_BYTES_MAX,
    AnswerStatus,
    Fatal,
    LogLimits,
    ReplicatedLog,
    Timing,
)
from diegod.raftbbs.raft.engine import Engine
from diegod.raftbbs.raft.journal import read_hard_state
from diegod.raftbbs.store.environment import StoreFailed, WriteTransaction
from tests.unit.raftbbs.raft.lab import Lab, Member, lab
from tests.unit.raftbbs.raft.raw_library import raw_cluster
from tests.unit.raftbbs.raft.scenarios import lose_power_after_answer


class PowerFailure(Exception):  # noqa: N818 - named for the event
    """A simulated power failure."""


def cut() -> None:
    raise PowerFailure


@pytest.fixture
def stable() -> Iterator[Lab]:
    with lab() as cluster:
        cluster.elect("A", "BC")
        cluster.settle()
        for queue in cluster.queues.values():
            queue.clear()
        yield cluster


def _replicate(cluster: Lab, rounds: int = 3) -> None:
    """Exchange frames between all members without advancing the clock."""
    for _ in range(rounds):
        cluster.pump_all()
        for who in "BCA":
            cluster.step(who)


def _count_commits(cluster: Lab, who: str) -> list[int]:
    commits: list[int] = []
    cluster.members[who].environment.before_commit = lambda: commits.append(1)
    return commits


def test_engine_implements_the_replicated_log_protocol(stable: Lab) -> None:
    engine: ReplicatedLog = stable["A"]
    assert engine.leadership().leads


# The cost of a step.


def test_unpatched_pysyncobj_delays_a_single_write_until_a_heartbeat() -> None:
    """F18: the unmodified leader sends entries and the commit index only with heartbeats."""
    with raw_cluster() as raw:
        raw.elect("A", "BC")
        raw.settle("ABC")
        done: list[bytes] = []
        raw["A"].put(b"alone", lambda result, why: done.append(result))
        for _ in range(5):
            raw.tick(*"ABC", seconds=0)
            for pair in raw.queues:
                raw.pump(*pair)
        assert done == []


def test_single_write_commits_without_waiting_for_a_heartbeat(stable: Lab) -> None:
    stable.step("A", b"alone")
    _replicate(stable)
    assert [answer.result for answer in stable.answers.values()] == [b"alone"]
    assert stable.applied("B") == stable.applied("C") == [b"alone"]


def test_idle_engine_step_commits_no_transaction(stable: Lab) -> None:
    counts = {who: _count_commits(stable, who) for who in "ABC"}
    stable.settle()
    assert counts == {"A": [], "B": [], "C": []}


def test_step_with_many_entries_commits_one_transaction(stable: Lab) -> None:
    commits = _count_commits(stable, "A")
    stable.step("A", *(b"%d" % number for number in range(50)))
    assert len(commits) == 1
    _replicate(stable, rounds=1)
    assert len(commits) == 1
    _replicate(stable, rounds=1)
    assert (len(commits), len(stable.answers)) == (2, 50)


@pytest.fixture
def threads_before() -> int:
    """The number of threads before the cluster starts, including those left by other tests."""
    return threading.active_count()


def test_engine_has_no_thread_or_clock_of_its_own(threads_before: int, stable: Lab) -> None:
    """F20: the engine acts only in `step`, and uses only the time that is passed in."""
    assert threading.active_count() <= threads_before
    before = stable.leadership("B")
    stable.now -= 500
    assert stable.step("B").leadership == before


# Crash recovery.


def test_a_crash_before_the_commit_loses_the_whole_step(stable: Lab) -> None:
    member = stable.members["B"]
    stable.step("A", b"first")
    stable.pump("A", "B")
    before = stable.log("B")
    member.environment.before_commit = cut
    with pytest.raises(PowerFailure):
        stable.step("B")
    assert stable.kinds("B", "A") == []
    with pytest.raises(Fatal):
        stable.step("B")
    stable.crash("B")
    stable.start("B")
    assert stable.log("B")[: len(before)] == before
    stable.settle()
    assert stable.applied("B") == [b"first"]


def test_leader_that_crashes_before_the_commit_sends_no_answers(stable: Lab) -> None:
    stable.step("A", b"first")
    stable.pump_all()
    stable.step("B")
    stable.step("C")
    stable.pump_all()
    stable.members["A"].environment.before_commit = cut
    with pytest.raises(PowerFailure):
        stable.step("A")
    assert stable.answers == {}
    stable.crash("A")
    stable.start("A")
    assert stable.applied("A") == []
    stable.elect("B", "C")
    stable.settle()
    assert stable.applied("A") == stable.applied("C") == [b"first"]


def test_a_restart_keeps_term_vote_log_and_state(stable: Lab) -> None:
    stable.step("A", b"first", b"second")
    stable.settle()
    before, log, votes = stable.leadership("B"), stable.log("B"), stable["B"]._journal.state
    stable.isolate("B")
    stable.crash("B")
    stable.start("B")
    after = stable.leadership("B")
    assert (after.term, after.commit_index, after.applied_index) == (
        before.term,
        before.commit_index,
        before.applied_index,
    )
    assert stable.log("B") == log
    assert stable["B"]._journal.state == votes
    assert votes.voted_for == "A"
    stable.settle()
    assert stable.applied("B") == [b"first", b"second"]


def test_acknowledged_write_survives_a_crash_of_all_members() -> None:
    with lab() as cluster:
        assert lose_power_after_answer(cluster) == [b"acknowledged"]


def test_applied_index_is_committed_together_with_the_state(stable: Lab) -> None:
    stable.step("A", b"first")
    _replicate(stable)
    member = stable.members["A"]
    meta = member.environment.table("meta")
    with member.environment.begin_read() as transaction:
        state = read_hard_state(transaction, meta)
        assert state is not None
        assert transaction.get(member.state, state.applied_index.to_bytes(8, "big")) == b"first"


def test_entries_are_not_reapplied_after_a_restart() -> None:
    class Counting(Member):
        def apply(self, transaction: WriteTransaction, index: int, payload: bytes) -> object:
            assert transaction.get(self.state, index.to_bytes(8, "big")) is None, f"{index} again"
            return super().apply(transaction, index, payload)

    with lab(member_class=Counting) as cluster:
        cluster.elect("A", "BC")
        cluster.settle()
        cluster.step("A", b"first", b"second")
        cluster.settle()
        cluster.crash("B")
        cluster.start("B")
        cluster.settle()
        assert cluster.applied("B") == [b"first", b"second"]


# Proposal outcomes.


def test_follower_answers_a_proposal_with_not_leader(stable: Lab) -> None:
    stable.step("B", b"here")
    assert stable.answers[1].status is AnswerStatus.NOT_LEADER
    assert stable.kinds("B", "A") == []
    stable.settle()
    assert stable.applied("A") == []


def test_proposal_fails_immediately_without_a_leader() -> None:
    with lab() as cluster:
        cluster.step("A", b"here")
        assert cluster.answers[1].status is AnswerStatus.NOT_LEADER


def test_unpatched_pysyncobj_may_never_answer_a_forwarded_command() -> None:
    """F7: the command is lost with a connection while the leader stays the same."""
    with raw_cluster() as raw:
        raw.elect("A", "BC")
        raw.settle("ABC")
        answers: list[object] = []
        raw["C"].put(b"forwarded", lambda result, why: answers.append(result))
        raw.tick("C")
        raw.link("A", "C", up=False)
        raw.link("A", "C")
        raw.settle("ABC", rounds=100)
        assert answers == []


def test_proposal_that_times_out_has_an_unknown_outcome(stable: Lab) -> None:
    """The entry is in the log of a leader that lost its majority, and may still be committed."""
    stable.isolate("A")
    stable.step("A", b"late")
    for _ in range(60):
        stable.step("A", seconds=0.1)
    assert stable.answers[1].status is AnswerStatus.UNKNOWN
    stable.join("A")
    stable.elect("A", "BC")
    stable.settle()
    assert stable.applied("B") == [b"late"]
    assert stable.answers[1].status is AnswerStatus.UNKNOWN


def test_oversized_command_is_rejected(stable: Lab) -> None:
    stable.step("A", b"x" * (COMMAND_BYTES_MAX + 1))
    answer = stable.answers[1]
    assert answer.status is AnswerStatus.REFUSED
    assert answer.detail == "the command has 1048577 bytes; the limit is 1048576"


def test_full_log_rejects_proposals() -> None:
    with lab(limits=LogLimits(log_entries=4)) as cluster:
        cluster.elect("A", "BC")
        cluster.settle()
        cluster.step("A", b"third", b"fourth", b"fifth")
        cluster.step("A", b"sixth")
        cluster.settle()
        assert cluster.applied("B") == [b"third", b"fourth", b"fifth"]
        answer = cluster.answers[4]
        assert answer.status is AnswerStatus.REFUSED
        assert answer.detail.startswith("the log is full: it has 5 entries")


# Applying entries.


def test_step_applies_at_most_the_configured_number_of_entries() -> None:
    with lab("A", limits=LogLimits(apply_entries=10)) as cluster:
        for _ in range(3):
            cluster.step("A")
        cluster.step("A", *(b"%d" % number for number in range(35)))
        applied = []
        while cluster["A"].next_deadline() <= cluster.now:
            applied.append(len(cluster.step("A").applied))
        assert applied == [10, 10, 10, 5]


def test_exception_while_applying_an_entry_is_fatal() -> None:
    class Broken(Member):
        def apply(self, transaction: WriteTransaction, index: int, payload: bytes) -> object:
            transaction.put(self.state, b"half", b"done")
            raise ZeroDivisionError

    with lab("A", member_class=Broken) as cluster:
        for _ in range(3):
            cluster.step("A")
        cluster.step("A", b"poison")
        with pytest.raises(Fatal, match="entry 3 cannot be applied: ZeroDivisionError"):
            cluster.step("A")
        assert cluster.applied("A") == []
        assert cluster.answers == {}


def test_store_failure_stops_the_member(stable: Lab, tmp_path: Path) -> None:
    def full() -> None:
        raise StoreFailed("the store can't commit: no space left")

    stable.members["A"].environment.before_commit = full
    with pytest.raises(StoreFailed, match="no space left"):
        stable.step("A", b"first")
    with pytest.raises(Fatal, match="has failed"):
        stable.step("A")


# Deadlines.


def test_a_single_member_elects_itself_and_commits_alone() -> None:
    with lab("A", timing=Timing()) as cluster:
        cluster.crash("A")
        cluster.members["A"] = Member(cluster, "A")
        steps = 0
        while not cluster.leadership("A").noop_applied:
            assert cluster["A"].next_deadline() <= cluster.now
            cluster.step("A")
            steps += 1
        assert steps <= 2
        cluster.step("A", b"first")
        assert cluster["A"].next_deadline() <= cluster.now
        cluster.step("A")
        assert cluster.answers[1].status is AnswerStatus.OK
        assert cluster["A"].next_deadline() > cluster.now


def test_two_member_cluster_cannot_commit_while_partitioned() -> None:
    with lab("AB") as cluster:
        cluster.elect("A", "B")
        cluster.settle()
        cluster.isolate("A")
        cluster.step("A", b"first")
        for _ in range(20):
            cluster.step("A", seconds=0.1)
        assert not cluster.leadership("A").leads
        assert cluster.applied("A") == []


def test_next_deadline_is_the_heartbeat_or_the_election_timeout(stable: Lab) -> None:
    stable.step("A", seconds=0.1)
    assert stable["A"].next_deadline() == pytest.approx(stable.now + 0.1)
    stable.pump("A", "B")
    stable.step("B")
    assert 0.5 <= stable["B"].next_deadline() - stable.now <= 1.0


def test_step_exactly_at_the_deadline_sends_the_heartbeat_or_pre_vote(stable: Lab) -> None:
    """If such a step did nothing, a virtual clock would never advance past the deadline."""
    stable.step("A", seconds=0.1)
    stable.queues["A", "B"].clear()
    stable.now = stable["A"].next_deadline()
    stable.step("A")
    assert stable.kinds("A", "B") == ["append_entries"]
    assert stable["A"].next_deadline() > stable.now
    stable.now = stable["B"]._library.election_deadline = stable.now + 3
    stable.step("B")
    assert stable.kinds("B", "A") == ["pre_vote_request"]
    assert stable["B"].next_deadline() > stable.now


def test_received_frames_are_handled_before_timeouts(stable: Lab) -> None:
    """A member that was paused reads its leader's frames first, and does not campaign."""
    stable.step("A", seconds=0.1)
    stable.pump("A", "B")
    stable.expire("B")
    assert stable.step("B").leadership.leader_id == "A"
    assert stable.kinds("B", "A") == ["append_reply"]


def test_engine_does_not_start_with_an_untested_library(monkeypatch: pytest.MonkeyPatch) -> None:
    def fail() -> None:
        raise Fatal("not the proven one")

    monkeypatch.setattr("diegod.raftbbs.raft.engine.require_tested_version", fail)
    with pytest.raises(Fatal, match="not the proven one"), lab("A", engine_class=Engine):
        pass


# Outputs that are released before the flush.


def _record_early_outputs(cluster: Lab, who: str) -> tuple[list[str], list[object]]:
    """Install a `before_flush` hook. Return the lists in which it records peers and results."""
    peers, results = [], []

    def before_flush(frames, answers):
        for peer, frame in frames:
            peers.append(peer)
            cluster.queues[who, peer].append(frame)
        results.extend(answer.result for answer in answers)

    cluster[who].before_flush = before_flush
    return peers, results


def _lose_power_in_step(cluster: Lab, who: str, *payloads: bytes) -> None:
    cluster.members[who].environment.before_commit = cut
    with pytest.raises(PowerFailure):
        cluster.step(who, *payloads)


def test_entry_sent_before_the_flush_survives_a_leader_crash(stable: Lab) -> None:
    peers, results = _record_early_outputs(stable, "A")
    _lose_power_in_step(stable, "A", b"first")
    assert (peers, results) == (["B", "C"], [])
    stable.pump("A", "B")
    stable.step("B")
    stable.crash("A")
    stable.start("A")
    stable.elect("B", "C")
    stable.settle()
    assert stable.applied("A") == stable.applied("C") == [b"first"]


def test_write_answered_before_the_flush_survives_a_crash_of_all_members(stable: Lab) -> None:
    stable.step("A", b"first")
    stable.pump("A", "B")
    stable.step("B")
    stable.pump("B", "A")
    _, results = _record_early_outputs(stable, "A")
    _lose_power_in_step(stable, "A")
    assert len(results) == 1
    stable.crash("A", "B", "C")
    stable.start("A", "B", "C")
    stable.isolate("B")
    stable.elect("A", "C")
    stable.settle("AC")
    assert stable.applied("C") == [b"first"]


def test_follower_acknowledges_entries_only_after_flushing_them(stable: Lab) -> None:
    peers, _ = _record_early_outputs(stable, "B")
    stable.step("A", b"first")
    stable.pump("A", "B")
    stable.step("B")
    assert (peers, stable.kinds("B", "A")) == ([], ["append_reply"])


def test_new_leader_sends_no_message_before_flushing_its_state(stable: Lab) -> None:
    leads_on_disk = []
    stable["B"].before_flush = lambda *early: leads_on_disk.append(stable.leadership("B").leads)
    stable.isolate("A")
    stable.elect("B", "C")
    stable.step("B", b"first")
    assert set(leads_on_disk) == {True}


def test_hello_is_sent_before_any_append_on_a_new_connection(stable: Lab) -> None:
    peers, _ = _record_early_outputs(stable, "A")
    stable.cut("A", "B")
    stable.link("A", "B")
    stable.step("A", b"first")
    assert (peers, stable.kinds("A", "B")[0]) == (["C"], "hello")
