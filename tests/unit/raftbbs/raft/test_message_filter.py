"""The message filter, and the flaws F1, F2, F6 and F12c of the unmodified library."""

import pytest

from diegod.internal.v1.raft_pb2 import (
    AppendEntries,
    AppendReply,
    LogEntry,
    RaftFrame,
    ReadIndexRequest,
)
from diegod.raftbbs.raft import journal
from diegod.raftbbs.raft.api import COMMAND_BYTES_MAX, AnswerStatus, Fatal, LogLimits
from tests.unit.raftbbs.raft.lab import Lab, hello_of, lab
from tests.unit.raftbbs.raft.raw_library import SUCCESS, RawCluster, raw_cluster
from tests.unit.raftbbs.raft.scenarios import acknowledge_late


def _partition_and_compact(raw: RawCluster, answers: list[tuple[bytes, int]]) -> None:
    """Partition the leader A, which keeps writing. B and C elect B, which compacts its log."""
    raw.elect("A", "BC")
    raw.settle("ABC")
    raw["A"].put(b"base")
    raw.settle("ABC")
    raw.link("A", "B", up=False)
    raw.link("A", "C", up=False)
    for number in range(3):
        raw["A"].put(b"lost%d" % number, lambda result, why: answers.append((result, why)))
    raw.settle("A")
    raw.elect("B", "C")
    for number in range(6):
        raw["B"].put(b"kept%d" % number)
    raw.settle("BC")
    raw["B"].forceLogCompaction()
    raw.settle("BC")


def test_unpatched_pysyncobj_acknowledges_lost_writes_after_a_snapshot() -> None:
    """F1: a follower that is sent a snapshot answers success for entries that no majority has."""
    answers: list[tuple[bytes, int]] = []
    with raw_cluster() as raw:
        _partition_and_compact(raw, answers)
        raw.link("A", "B")
        for _ in range(6):
            raw.tick("B")
            raw.pump("B", "A", 1)
            raw.tick("A")
            raw.pump("A", "B")
        acknowledged = {result for result, why in answers if why == SUCCESS}
        assert acknowledged
        assert not acknowledged & set(raw["B"].applied)


def test_entries_without_a_majority_are_never_acknowledged() -> None:
    with lab() as cluster:
        cluster.elect("A", "BC")
        cluster.settle()
        cluster.isolate("A")
        cluster.step("A", b"lost0")
        cluster.step("A", b"lost1")
        cluster.elect("B", "C")
        for number in range(6):
            cluster.step("B", b"kept%d" % number)
        cluster.settle("BC")
        cluster.join("A")
        cluster.settle()
        assert cluster.applied("A") == cluster.applied("B") == [b"kept%d" % n for n in range(6)]
        lost = [cluster.answers[1].status, cluster.answers[2].status]
        assert lost == [AnswerStatus.NOT_LEADER] * 2


def test_append_without_a_previous_entry_is_rejected() -> None:
    """F1, F6, F14: such an append would start one of the library's own snapshots."""
    with lab() as cluster:
        cluster.elect("A", "BC")
        cluster.settle()
        snapshot = RaftFrame(append_entries=AppendEntries(term=1, commit_index=99, round=1))
        cluster.members["B"].inbox.append(("A", snapshot))
        result = cluster.step("B")
        assert "snapshots are not accepted" in result.refused[0].reason
        assert result.leadership.commit_index == 2


def test_unpatched_pysyncobj_acknowledges_a_snapshot_that_fails_to_load() -> None:
    """F6: the leader then commits with a majority that does not exist."""

    def no_space() -> None:
        raise OSError(28, "No space left on device")

    with raw_cluster() as raw:
        _partition_and_compact(raw, [])
        for number in range(8):
            raw["A"].put(b"more%d" % number)
        raw.settle("A")
        raw.link("B", "C", up=False)
        raw["A"].get("serializer").deserialize = no_space
        raw.link("A", "B")
        reasons: list[int] = []
        raw["B"].put(b"acknowledged", lambda result, why: reasons.append(why))
        for _ in range(8):
            raw.tick("B")
            raw.pump("B", "A")
            raw.pump("A", "B")
        assert reasons == [SUCCESS]
        assert b"acknowledged" not in [entry[0][1:] for entry in raw["A"].get("raftLog")[:]]


def test_unpatched_pysyncobj_counts_an_acknowledgement_from_an_earlier_term() -> None:
    """F2: the reply has no term, so the same leader accepts it in any later term."""
    with raw_cluster() as raw:
        raw.elect("A", "BC")
        raw.settle("ABC")
        raw["A"].put(b"on one member")
        raw.tick("A")
        commit = raw["A"].raftCommitIndex
        late = {"type": "next_node_idx", "next_node_idx": 4, "reset": False, "success": True}
        raw["A"].transport._onMessageReceived(raw["B"].selfNode, late)
        raw.tick("A")
        assert raw["A"].raftCommitIndex == commit + 1


def test_an_acknowledgement_of_an_earlier_term_does_not_count() -> None:
    with lab("ABCDE") as cluster:
        assert acknowledge_late(cluster) == 0


def test_acknowledgement_beyond_the_log_is_fatal_for_the_leader() -> None:
    with lab() as cluster:
        cluster.elect("A", "BC")
        cluster.settle()
        reply = RaftFrame(append_reply=AppendReply(term=1, next_index=99, success=True, round=1))
        cluster.members["A"].inbox.append(("B", reply))
        with pytest.raises(Fatal, match="B acknowledged entry 98, but the log ends at 2"):
            cluster.step("A")
        with pytest.raises(Fatal, match="its process must exit"):
            cluster.step("A")


@pytest.mark.parametrize(
    "reply",
    [
        AppendReply(term=1, next_index=1, reset=True, round=1),
        AppendReply(term=1, next_index=0, round=1),
        AppendReply(term=1, next_index=9, reset=True, round=1),
        AppendReply(term=1, next_index=3, success=True, round=10**6),
    ],
    ids=["before the log", "zero", "behind the log", "a round that was never sent"],
)
def test_out_of_range_append_reply_is_rejected(reply: AppendReply) -> None:
    with lab() as cluster:
        cluster.elect("A", "BC")
        cluster.settle()
        cluster.members["A"].inbox.append(("B", RaftFrame(append_reply=reply)))
        assert len(cluster.step("A").refused) == 1


def test_second_leader_of_a_term_is_rejected() -> None:
    with lab() as cluster:
        cluster.elect("A", "BC")
        cluster.settle()
        usurper = AppendEntries(term=1, has_previous=True, previous_index=2, previous_term=1)
        for who in "AB":
            cluster.members[who].inbox.append(("C", RaftFrame(append_entries=usurper)))
            rejection = cluster.step(who).refused[0]
            assert rejection.reason == "A is already the leader of term 1"
        assert cluster.leadership("A").leads


@pytest.mark.parametrize("peer", ["D", ""])
def test_hello_from_a_non_member_is_rejected(peer: str) -> None:
    with lab() as cluster:
        hello = hello_of(peer, store_id="new")
        cluster.members["A"].inbox.append((peer, RaftFrame(hello=hello)))
        reason = "it is not a member of this cluster, or was removed"
        assert cluster.step("A").refused[0].reason == reason


def test_frame_before_the_hello_is_rejected() -> None:
    with lab() as cluster:
        cluster.crash("A")
        cluster.members["A"] = cluster.member_class(cluster, "A")
        request = RaftFrame(read_index_request=ReadIndexRequest(id=1))
        cluster.members["A"].inbox.append(("B", request))
        assert cluster.step("A").refused[0].reason == "it has not sent its hello frame"


def test_unpatched_pysyncobj_crashes_on_an_entry_slightly_larger_than_a_batch() -> None:
    """F12c: the library uses the wrong length to find the end of a large entry."""
    with raw_cluster("AB", appendEntriesBatchSizeBytes=65536) as raw:
        raw.elect("A", "B")
        raw.settle("AB")
        raw["A"].put(b"y" * 131050)
        with pytest.raises(EOFError):
            raw.settle("AB")


def test_largest_command_is_replicated_intact() -> None:
    largest = b"y" * COMMAND_BYTES_MAX
    with lab() as cluster:
        cluster.elect("A", "BC")
        cluster.settle()
        cluster.step("A", largest, largest, largest, largest, largest, b"last")
        cluster.settle()
        assert cluster.applied("B") == cluster.applied("C") == [largest] * 5 + [b"last"]


def _entries_in_flight(cluster: Lab, peer: str) -> list[int]:
    return [
        entry.index for frame in cluster.queues["A", peer] for entry in frame.append_entries.entries
    ]


def test_in_flight_entries_are_not_resent() -> None:
    """The library rewinds to each acknowledgement, and would resend the entries after it."""
    with lab() as cluster:
        cluster.elect("A", "BC")
        cluster.settle()
        sent = []
        for number in range(3):
            cluster.step("A", b"%d" % number)
            sent += _entries_in_flight(cluster, "B")
            cluster.pump("A", "B")
        for _ in range(4):
            cluster.step("B")
            cluster.pump("B", "A")
            cluster.step("A", seconds=0.1)
            sent += _entries_in_flight(cluster, "B")
            cluster.pump("A", "B")
        assert sent == [3, 4, 5]


def test_lagging_follower_catches_up_within_the_in_flight_limit(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(journal, "_READ_BYTES_MAX", 5000)
    with lab(limits=LogLimits(in_flight_bytes=20_000)) as cluster:
        cluster.elect("A", "BC")
        cluster.settle()
        cluster.isolate("C")
        for _ in range(200):
            cluster.step("A", b"x" * 1000)
        cluster.settle("AB")
        cluster.join("C")
        most = 0
        for _ in range(60):
            cluster.settle(rounds=1)
            cluster.step("A", seconds=0.1)
            waiting = _entries_in_flight(cluster, "C")
            most = max(most, len(waiting))
        assert 0 < most <= 25
        assert len(cluster.applied("C")) == 200


def test_several_rejected_appends_cause_only_one_resend() -> None:
    """After a lost frame, the follower answers every append in flight with a reset."""
    with lab() as cluster:
        cluster.elect("A", "BC")
        cluster.settle()
        cluster.queues["B", "A"].clear()
        cluster.step("A", b"lost on its way")
        cluster.queues["A", "B"].clear()
        for _ in range(4):
            cluster.step("A", seconds=0.1)
        cluster.pump("A", "B")
        cluster.step("B")
        assert cluster.kinds("B", "A").count("append_reply") == 4
        sent = []
        for _ in range(4):
            cluster.pump("B", "A", 1)
            cluster.step("A")
            sent += _entries_in_flight(cluster, "B")
            cluster.pump("A", "B")
        assert sent == [3]


def test_append_from_an_old_term_gets_a_stale_term_reply() -> None:
    """Any follower reports the new term to the old leader, and ignores its entries."""
    with lab() as cluster:
        cluster.elect("A", "BC")
        cluster.settle()
        cluster.isolate("A")
        cluster.elect("B", "C")
        cluster.settle("BC")
        cluster.queues["C", "A"].clear()
        end = cluster.leadership("C").log_last
        late = AppendEntries(
            term=1,
            has_previous=True,
            previous_index=end,
            previous_term=1,
            entries=[LogEntry(index=end + 1, term=1, command=b"\0late")],
        )
        cluster.link("C", "A")
        cluster.members["C"].inbox.append(("A", RaftFrame(append_entries=late)))
        cluster.step("C")
        [reply] = [frame for frame in cluster.queues["C", "A"] if frame.HasField("stale_term")]
        assert reply.stale_term.term == 2
        assert cluster.leadership("C").log_last == end
