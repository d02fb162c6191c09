"""Linearizable reads on any member, and leadership confirmation."""

from collections.abc import Iterator

import pytest

from diegod.internal.v1.raft_pb2 import RaftFrame, ReadIndexReply
from diegod.raftbbs.raft.api import LogLimits
from tests.unit.raftbbs.raft.lab import Lab, lab
from tests.unit.raftbbs.raft.raw_library import raw_cluster


@pytest.fixture
def stable() -> Iterator[Lab]:
    """A stable cluster led by A, with no frames in flight."""
    with lab() as cluster:
        cluster.elect("A", "BC")
        cluster.settle()
        for queue in cluster.queues.values():
            queue.clear()
        yield cluster


def _read(cluster: Lab, who: str) -> int:
    """Request a read, and return its id."""
    before = set(cluster.reads)
    cluster.step(who, reads=1)
    number = next(cluster._numbers) - 1
    assert number not in before
    return number


def _exchange(cluster: Lab, who: str, among: str = "ABC") -> None:
    """Deliver all queued frames and step each member once, starting with `who`."""
    cluster.pump_all()
    for each in (*who, *(other for other in among if other not in who)):
        cluster.step(each)


def test_unpatched_pysyncobj_serves_stale_reads_on_a_partitioned_leader() -> None:
    """F8: the library reads only the local state of a node that believes it is the leader."""
    with raw_cluster() as raw:
        raw.elect("A", "BC")
        raw["A"].put(b"old")
        raw.settle("ABC")
        raw.link("A", "B", up=False)
        raw.link("A", "C", up=False)
        raw.elect("B", "C")
        raw["B"].put(b"new")
        raw.settle("BC")
        raw.settle("A", rounds=1)
        assert raw["A"].leads
        assert raw["A"].applied == [b"old"]


def test_read_on_the_leader_waits_for_a_later_heartbeat_round(stable: Lab) -> None:
    number = _read(stable, "A")
    assert number not in stable.reads
    _exchange(stable, "B")
    _exchange(stable, "A")
    assert stable.reads[number].ok
    assert stable.reads[number].index == stable.leadership("A").applied_index


def test_reply_to_an_earlier_heartbeat_round_does_not_confirm_a_read(stable: Lab) -> None:
    stable.step("A", seconds=0.1)
    _exchange(stable, "B")  # B's and C's echoes of that heartbeat are in flight
    number = _read(stable, "A")
    stable.pump("B", "A")
    stable.pump("C", "A")
    stable.step("A")
    assert number not in stable.reads


def test_read_on_a_partitioned_leader_fails(stable: Lab) -> None:
    stable.isolate("A")
    stable.elect("B", "C")
    stable.step("B", b"new")
    stable.settle("BC")
    number = _read(stable, "A")
    for _ in range(30):
        stable.step("A", seconds=0.1)
    assert not stable.reads[number].ok


def test_read_on_a_new_leader_waits_for_its_noop_entry(stable: Lab) -> None:
    """Until its no-op is committed, a new leader may not know what its predecessor committed."""
    stable.step("A", b"acknowledged")
    _exchange(stable, "BC")
    stable.pump("B", "A")
    stable.pump("C", "A")
    stable.step("A")  # acknowledged, and B does not know that it is committed
    assert [answer.result for answer in stable.answers.values()] == [b"acknowledged"]
    stable.isolate("A")
    for queue in stable.queues.values():
        queue.clear()
    stable.elect("B", "C")
    number = _read(stable, "B")
    stable.settle("BC")
    assert stable.reads[number].ok
    assert stable.reads[number].index == stable.leadership("B").log_last
    assert stable.applied("B") == [b"acknowledged"]


def test_follower_read_waits_until_the_read_index_is_applied(stable: Lab) -> None:
    stable.step("A", b"written")
    _exchange(stable, "C")
    stable.pump("C", "A")
    stable.step("A")
    assert stable.applied("A") == [b"written"]
    stable.cut("A", "B")
    stable.link("A", "B")
    stable.members["B"].inbox.clear()
    number = _read(stable, "B")
    for _ in range(2):
        stable.pump("B", "A")
        stable.step("A")
        stable.pump("A", "C")
        stable.step("C")
        stable.pump("C", "A")
    stable.step("A")
    [answer] = [frame for frame in stable.queues["A", "B"] if frame.HasField("read_index_reply")]
    assert answer.read_index_reply.ok
    stable.members["B"].inbox.append(("A", answer))
    stable.queues["A", "B"].remove(answer)
    stable.step("B")
    assert number not in stable.reads  # the leader has answered, but B lacks the entry
    stable.settle()
    assert stable.reads[number].ok
    assert stable.applied("B") == [b"written"]


def test_follower_reads_in_one_step_share_one_read_index_request(stable: Lab) -> None:
    stable.step("B", reads=50)
    assert stable.kinds("B", "A") == ["read_index_request"]
    stable.settle()
    assert len(stable.reads) == 50
    assert all(read.ok for read in stable.reads.values())


def test_read_fails_immediately_without_a_leader(stable: Lab) -> None:
    stable.now += 5
    _read(stable, "B")
    assert [read.ok for read in stable.reads.values()] == [False]


def test_read_fails_immediately_without_a_connection_to_the_leader(stable: Lab) -> None:
    stable.cut("B", "A")
    _read(stable, "B")
    assert [read.ok for read in stable.reads.values()] == [False]


def test_a_read_fails_when_the_connection_is_lost(stable: Lab) -> None:
    number = _read(stable, "B")
    stable.cut("B", "A")
    stable.step("B")
    assert not stable.reads[number].ok


def test_read_fails_when_the_leader_changes(stable: Lab) -> None:
    number = _read(stable, "B")
    stable.queues["B", "A"].clear()
    stable.elect("C", "B")
    stable.settle("BC", rounds=1)
    assert not stable.reads[number].ok


def test_a_read_fails_after_two_seconds(stable: Lab) -> None:
    number = _read(stable, "B")
    stable.queues["B", "A"].clear()
    for _ in range(25):
        stable.pump("A", "B")
        stable.pump("A", "C")
        stable.pump("C", "A")
        for who in "ABC":
            stable.freeze()
            stable.step(who, seconds=0.1 / 3)
        stable.queues["B", "A"].clear()
        if number in stable.reads:
            break
    assert not stable.reads[number].ok


@pytest.mark.parametrize("sender", ["A", "C"])
def test_unsolicited_read_index_reply_is_ignored(stable: Lab, sender: str) -> None:
    number = _read(stable, "B")
    wanted = stable.queues["B", "A"][-1].read_index_request.id
    for id_ in [1, wanted + 1, *([wanted] if sender == "C" else [])]:
        reply = RaftFrame(read_index_reply=ReadIndexReply(id=id_, ok=True, index=1))
        stable.members["B"].inbox.append((sender, reply))
    stable.step("B")
    assert number not in stable.reads


def test_leadership_is_confirmed_only_by_heartbeats_sent_after_the_request(stable: Lab) -> None:
    stable["A"].request_confirmation(7)
    stable.step("A")
    assert stable.confirmations == {}
    _exchange(stable, "B")
    _exchange(stable, "A")
    assert stable.confirmations[7].ok
    leadership = stable.leadership("A")
    assert 0 < leadership.confirmed_round <= leadership.round


@pytest.mark.parametrize("who", ["A", "B"])
def test_confirmation_fails_without_contact_with_a_majority(stable: Lab, who: str) -> None:
    stable.isolate("A")
    stable[who].request_confirmation(7)
    for _ in range(15):
        stable.step(who, seconds=0.1)
    assert not stable.confirmations[7].ok


def test_single_member_confirms_reads_and_leadership_immediately() -> None:
    with lab("A") as cluster:
        for _ in range(3):
            cluster.step("A")
        assert cluster.leadership("A").noop_applied
        cluster["A"].request_confirmation(7)
        number = _read(cluster, "A")
        assert cluster.reads[number].ok
        assert cluster.confirmations[7].ok


def test_leader_read_waits_until_the_read_index_is_applied() -> None:
    """With a backlog of committed entries, leadership is confirmed before they are all applied."""
    with lab(limits=LogLimits(apply_entries=2)) as cluster:
        cluster.elect("A", "BC")
        cluster.settle()
        cluster.step("A", *(b"%d" % number for number in range(12)))
        cluster.pump_all()
        for who in "BC":
            cluster.step(who)
        number = None
        for _ in range(20):
            cluster.pump_all()
            view = cluster.step("A").leadership
            if number is None and view.commit_index > view.applied_index + 6:
                number = _read(cluster, "A")
            for who in "BC":
                cluster.step(who)
            if number in cluster.reads:
                break
        assert number is not None
        read = cluster.reads[number]
        assert read.ok
        assert read.index <= cluster.leadership("A").applied_index
        assert len(cluster.applied("A")) == 12
