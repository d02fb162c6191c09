"""A member that is far behind installs the leader's snapshot. Covers flaws F1, F6 and F14."""

import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

from diegod.internal.v1.command_pb2 import Batch, Command, UpsertDomain
from diegod.raftbbs.raft.api import AnswerStatus, Replaced
from diegod.raftbbs.raft.journal import read_hard_state
from diegod.raftbbs.replica import Replica
from diegod.raftbbs.store.environment import Environment, WriteTransaction
from diegod.raftbbs.store.identity import META_TABLE
from diegod.raftbbs.store.state import StateView
from diegod.raftbbs.store.tables import Tables
from diegod.v1.record_pb2 import Change
from tests.unit.raftbbs.raft.behind import (
    SMALL,
    WRITTEN,
    DeferredBackground,
    leave_behind,
    run_until_snapshot_ready,
)
from tests.unit.raftbbs.raft.lab import Lab, Member, lab
from tests.unit.raftbbs.raft.raw_library import raw_cluster


def test_member_far_behind_installs_the_leaders_snapshot(lagging: Lab) -> None:
    lagging.join("C")
    lagging.settle(rounds=60)
    assert lagging.replaced == ["C"]
    assert lagging.applied("C") == WRITTEN
    lagging.step("A", b"after")
    lagging.settle()
    assert lagging.applied("A") == lagging.applied("B") == lagging.applied("C")
    assert lagging.refused == []


def test_log_starts_at_the_last_entry_of_the_installed_snapshot(lagging: Lab) -> None:
    lagging.join("C")
    run_until_snapshot_ready(lagging)
    ends = lagging["A"]._upload._snapshot
    assert ends is not None
    with pytest.raises(Replaced, match=f"up to entry {ends.index}"):
        lagging.step("C")
    lagging.crash("C")
    lagging.members["C"] = lagging.member_class(lagging, "C")
    assert lagging.log("C") == [(ends.index, ends.term)]
    view = lagging.leadership("C")
    assert (view.commit_index, view.applied_index) == (ends.index, ends.index)


def test_snapshot_install_preserves_identity_term_and_vote(lagging: Lab) -> None:
    """The leader's identity, vote and peer store ids in the snapshot must not be adopted."""
    own = lagging.members["C"].environment
    with own.begin_read() as transaction:
        before = dict(transaction.scan(own.table(META_TABLE)))
        saved = read_hard_state(transaction, own.table(META_TABLE))
    assert saved is not None
    assert saved.voted_for == "A"
    lagging.join("C")
    lagging.settle(rounds=60)
    assert lagging.replaced == ["C"]
    after = lagging.members["C"].environment
    with after.begin_read() as transaction:
        rows = dict(transaction.scan(after.table(META_TABLE)))
        state = read_hard_state(transaction, after.table(META_TABLE))
    assert state is not None
    assert (state.term, state.voted_for) == (saved.term, saved.voted_for)
    for key in (b"birth", b"store/A", b"store/B"):
        assert rows[key] == before[key]
    assert b"store/C" not in rows


def test_snapshot_receiver_is_not_counted_until_it_acknowledges_entries(lagging: Lab) -> None:
    """F1, F6: with B down, nothing is committed until C replicates entries again."""
    lagging.join("C")
    lagging.settle("AC", rounds=2)
    lagging.crash("B")
    commit = lagging.leadership("A").commit_index
    lagging.step("A", b"alone")
    run_until_snapshot_ready(lagging)
    assert lagging["A"]._library.match_index("C") < lagging.leadership("A").log_first
    assert lagging.leadership("A").commit_index == commit
    lagging.settle(rounds=4)
    assert lagging.leadership("A").commit_index == commit + 1
    assert lagging.applied("C")[-1] == b"alone"


def test_installing_a_snapshot_does_not_acknowledge_uncommitted_writes() -> None:
    """F1: test_message_filter shows this flaw in the unmodified library."""
    with lab(limits=SMALL) as cluster:
        cluster.elect("A", "BC")
        cluster.settle()
        cluster.isolate("A")
        cluster.step("A", b"lost0")
        cluster.step("A", b"lost1")
        cluster.elect("B", "C")
        for payload in WRITTEN:
            cluster.step("B", payload)
            cluster.settle("BC", rounds=1)
        cluster.join("A")
        cluster.settle(rounds=60)
        assert cluster.replaced == ["A"]
        assert cluster.applied("A") == cluster.applied("B") == WRITTEN
        answered = [cluster.answers[id_].status for id_ in (1, 2) if id_ in cluster.answers]
        assert AnswerStatus.OK not in answered


class ChangeFeedMember(Member):
    """A member that runs the BBS state machine, with its change feed."""

    def __init__(self, lab: Lab, who: str) -> None:
        super().__init__(lab, who)
        self.tables = Tables.open(self.environment)

    def apply(self, transaction: WriteTransaction, index: int, payload: bytes) -> object:
        command = Command(by="user/ann", upsert_domain=UpsertDomain(domain=f"d{index}"))
        batch = Batch(at_ns=index, commands=[command])
        Replica(self.tables).apply_entry(transaction, index, batch.SerializeToString())
        return super().apply(transaction, index, payload)

    def changes(self, revision: int) -> list[Change]:
        with self.environment.begin_read() as transaction:
            return list(StateView(self.tables, transaction).changes_after(revision))


def test_change_feed_has_no_gap_after_a_snapshot_install() -> None:
    """A watcher of another member can resume on this one without missing a change."""
    with lab(limits=SMALL, member_class=ChangeFeedMember) as cluster:
        leave_behind(cluster)
        cluster.join("C")
        run_until_snapshot_ready(cluster)
        with pytest.raises(Replaced):
            cluster.step("C")
        cluster.crash("C")
        cluster.start("C")
        boards = {who: cluster.members[who] for who in "AC"}
        assert all(isinstance(board, ChangeFeedMember) for board in boards.values())
        there, here = (board.changes(0) for board in boards.values())  # type: ignore[attr-defined]
        assert len(here) == len(WRITTEN)
        assert here == there
        cluster.step("A", b"after")
        cluster.settle()
        news = boards["C"].changes(len(WRITTEN))  # type: ignore[attr-defined]
        assert [change.revision for change in news] == [len(WRITTEN) + 1]


def test_one_snapshot_serves_several_members() -> None:
    with lab("ABCDE", limits=SMALL) as cluster:
        cluster.elect("A", "BCDE")
        cluster.settle()
        cluster.isolate("D")
        cluster.isolate("E")
        for payload in WRITTEN:
            cluster.step("A", payload)
            cluster.settle("ABC", rounds=1)
        cluster.join("D")
        cluster.settle(rounds=60)
        cluster.join("E")
        cluster.settle(rounds=60)
        assert cluster.replaced == ["D", "E"]
        assert sum("created a snapshot" in notice for notice in cluster.notices) == 1
        assert cluster.applied("D") == cluster.applied("E") == WRITTEN


def test_unpatched_pysyncobj_floods_a_peer_while_its_snapshot_is_not_ready(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """F14: the library keeps sending until the heartbeat period is over."""
    with raw_cluster() as raw:
        raw.elect("A", "BC")
        raw.settle("ABC")
        raw.link("A", "C", up=False)
        for number in range(9):
            raw["A"].put(b"%d" % number)
        raw.settle("AB")
        raw["A"].forceLogCompaction()
        raw.settle("AB")
        serializer = raw["A"].get("serializer")
        monkeypatch.setattr(serializer, "getTransmissionData", lambda node: None)
        raw.link("A", "C")
        sent = raw["A"].transport.send

        def send(node: Any, message: Any) -> bool:
            raw.now += 0.0001
            return bool(sent(node, message))

        monkeypatch.setattr(raw["A"].transport, "send", send)
        raw.tick("A")
        assert len(raw.queues["A", "C"]) > 500


def test_peer_gets_only_heartbeats_while_the_snapshot_is_created(lagging: Lab) -> None:
    later = DeferredBackground()
    lagging["A"]._upload._background = later
    lagging.join("C")
    lagging.settle(rounds=3)
    for _ in range(10):
        lagging.settle("BC", rounds=1)
        lagging.step("A", b"meanwhile", seconds=0.2)
        kinds = lagging.kinds("A", "C")
        assert 1 <= len(kinds) <= 3
        assert set(kinds) == {"append_entries"}
        lagging.settle("AB", rounds=1)
        lagging.pump("A", "C")
        lagging.step("C")
        lagging.pump("C", "A")
    assert len(later.waiting) == 1
    assert all(not frame.append_entries.entries for frame in lagging.queues["A", "C"])
    later.finish()
    lagging.settle(rounds=60)
    assert lagging.replaced == ["C"]
    assert lagging.applied("C") == lagging.applied("A")


def test_failed_snapshot_creation_is_retried_later(
    lagging: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail(self: Environment, directory: Path) -> None:
        raise OSError(28, "No space left on device")

    with monkeypatch.context() as patch:
        patch.setattr(Environment, "copy", fail)
        lagging.join("C")
        lagging.settle()
    assert sum("No space left" in notice for notice in lagging.notices) == 1
    assert lagging["A"]._upload.pinned_index is None
    lagging.settle(rounds=120)
    assert lagging.replaced == ["C"]


def test_snapshot_is_created_and_prepared_concurrently_with_steps() -> None:
    """The jobs run in threads, as in production."""
    steps: list[str] = []

    def slowly(work: Callable[[], Any]) -> Any:
        def run() -> Any:
            before = len(steps)
            while len(steps) < before + 3:
                time.sleep(0.001)
            return work()

        return pool.submit(run)

    with ThreadPoolExecutor(2) as pool, lab(limits=SMALL, background=slowly) as cluster:
        leave_behind(cluster)
        cluster.join("C")
        until = time.monotonic() + 10
        while not cluster.replaced and time.monotonic() < until:
            steps.append("step")
            cluster.step("A", b"meanwhile %d" % len(steps), seconds=0.01)
            cluster.settle(rounds=1)
            time.sleep(0.001)
        cluster.settle(rounds=30)
        assert cluster.replaced == ["C"]
        assert cluster.applied("C") == cluster.applied("A")
        assert len(cluster.applied("C")) == len(WRITTEN) + len(steps)
