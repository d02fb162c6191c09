"""A member whose state diverges is quarantined at the next comparison index. No other member is."""

from collections.abc import Iterator
from itertools import count

import pytest

from diegod.internal.v1.command_pb2 import Batch
from diegod.internal.v1.raft_pb2 import AppendReply, RaftFrame
from diegod.raftbbs.raft import frames
from diegod.raftbbs.raft.api import AnswerStatus, Quarantined
from diegod.raftbbs.replica import AppliedEntry, Replica
from diegod.raftbbs.store import state
from diegod.raftbbs.store.environment import WriteTransaction
from tests.unit.raftbbs.raft.bbs_members import (
    BbsMember,
    cancel_task_entry,
    desire_task_entry,
)
from tests.unit.raftbbs.raft.lab import Lab, lab

EVERY = 10


@pytest.fixture(autouse=True)
def _compared_often(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(state, "COMPARED_EVERY", EVERY)


@pytest.fixture
def cluster() -> Iterator[Lab]:
    """A cluster led by A, with task t1."""
    with lab(member_class=BbsMember) as cluster:
        cluster.elect("A", "BC")
        cluster.settle()
        cluster.step("A", desire_task_entry("t1"))
        cluster.settle()
        yield cluster


_guids = (f"filler-{n}" for n in count())


def _bbs_member(cluster: Lab, who: str) -> BbsMember:
    member = cluster.members[who]
    assert isinstance(member, BbsMember)
    return member


def _write_entries(cluster: Lab, among: str, entries: int = EVERY + 2) -> dict[str, Quarantined]:
    """Write entries past the next comparison index. Return the members that were quarantined."""
    quarantined: dict[str, Quarantined] = {}
    for turn in range(entries + 12):
        living = [each for each in among if each in cluster.members]
        cluster.now += 0.1
        for each in living:
            cluster.freeze()
            leads = turn < entries and cluster.leadership(each).leads
            try:
                cluster.step(each, *([desire_task_entry(next(_guids))] if leads else []))
            except Quarantined as error:
                quarantined[each] = error
                cluster.crash(each)
        for a, b in cluster.queues:
            if a in among and b in among and b in cluster.members:
                cluster.pump(a, b)
    return quarantined


def _comparison(cluster: Lab, who: str) -> tuple[int, bytes]:
    board = _bbs_member(cluster, who)
    with board.environment.begin_read() as transaction:
        last = board.replica.last_comparison(transaction)
    return (last.index, last.state_hash) if last is not None else (0, b"")


def _is_written(cluster: Lab, leader: str) -> bool:
    """Write to the leader, and return whether the write is acknowledged."""
    before = len(cluster.answers)
    cluster.step(leader, desire_task_entry(next(_guids)))
    cluster.settle("".join(cluster.members))
    answers = list(cluster.answers.values())[before:]
    return [answer.status for answer in answers] == [AnswerStatus.OK]


def test_equal_states_have_equal_hashes_and_cause_no_quarantine(cluster: Lab) -> None:
    for _ in range(4):
        assert _write_entries(cluster, "ABC") == {}
    assert len({_comparison(cluster, who) for who in "ABC"}) == 1
    assert _comparison(cluster, "A")[0] >= 4 * EVERY
    assert cluster.leadership("A").alarms == ()


def test_diverged_follower_is_quarantined_and_the_others_continue(cluster: Lab) -> None:
    _bbs_member(cluster, "B").alter("t1")
    cluster.step("A", cancel_task_entry("t1"))
    quarantined = _write_entries(cluster, "ABC")
    assert list(quarantined) == ["B"]
    assert quarantined["B"].index % EVERY == 0
    assert quarantined["B"].agreed == _comparison(cluster, "A")[1] != quarantined["B"].own
    assert _is_written(cluster, "A")


def test_diverged_leader_is_quarantined_and_the_others_elect_a_new_one(cluster: Lab) -> None:
    _bbs_member(cluster, "A").alter("t1")
    cluster.step("A", cancel_task_entry("t1"))
    quarantined = _write_entries(cluster, "ABC")
    assert list(quarantined) == ["A"]
    assert quarantined["A"].own != quarantined["A"].agreed == _comparison(cluster, "B")[1]
    cluster.elect("B", "C")
    cluster.settle("BC")
    assert _is_written(cluster, "B")
    assert _write_entries(cluster, "BC") == {}


def test_differing_hashes_without_a_majority_raise_an_alarm_but_no_quarantine(cluster: Lab) -> None:
    cluster.crash("C")
    _bbs_member(cluster, "B").alter("t1")
    cluster.step("A", cancel_task_entry("t1"))
    assert _write_entries(cluster, "AB") == {}
    (alarm,) = cluster.leadership("A").alarms
    assert alarm.startswith("the states of A and B differ at entry ")
    assert "none has a majority" in alarm
    assert cluster.leadership("B").alarms == ()
    cluster.start("C")
    assert list(_write_entries(cluster, "ABC")) == ["B"]
    assert cluster.leadership("A").alarms == ()


class FaultyReplica(Replica):
    """A faulty replica that overwrites the cause of each change, as a bug might."""

    def apply_entry(
        self, transaction: WriteTransaction, index: int, payload: bytes
    ) -> AppliedEntry:
        batch = Batch.FromString(payload)
        for command in batch.commands:
            command.cause = "forgotten"
        return super().apply_entry(transaction, index, batch.SerializeToString())


def test_member_with_a_faulty_state_machine_is_quarantined(cluster: Lab) -> None:
    board = _bbs_member(cluster, "C")
    board.replica = FaultyReplica(board.tables)
    assert list(_write_entries(cluster, "ABC")) == ["C"]


def test_member_quarantines_itself_only_on_the_leaders_request_with_a_differing_hash(
    cluster: Lab,
) -> None:
    _write_entries(cluster, "ABC")
    index, own = _comparison(cluster, "B")
    term = cluster.leadership("B").term
    other = bytes(32)
    inbox = cluster.members["B"].inbox
    for peer, frame in [
        ("C", frames.quarantine(term, index, other)),  # C is not the leader
        ("A", frames.quarantine(term - 1, index, other)),  # an earlier term
        ("A", frames.quarantine(term, index, own)),  # the hashes are equal
        ("A", frames.quarantine(term, index + 1, other)),  # not a comparison index
    ]:
        inbox.append((peer, frame))
    assert cluster.step("B").refused == []
    cluster.members["B"].inbox.append(("A", frames.quarantine(term, index, other)))
    with pytest.raises(Quarantined, match=rf"differs from the majority's at entry {index} "):
        cluster.step("B")


def test_reply_with_an_invalid_state_hash_is_rejected(cluster: Lab) -> None:
    term, last = cluster.leadership("A").term, cluster.leadership("A").log_last
    for index, state_hash in [(last + 1, bytes(32)), (last, b"short"), (2**63, bytes(32))]:
        reply = AppendReply(
            term=term, next_index=last + 1, success=True, hash_index=index, hash=state_hash
        )
        cluster.members["A"].inbox.append(("B", RaftFrame(append_reply=reply)))
        assert [rejection.peer for rejection in cluster.step("A").refused] == ["B"]
