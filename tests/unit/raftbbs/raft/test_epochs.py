"""Members of different epochs reject each other."""

from collections.abc import Iterator
from dataclasses import replace

import pytest

from diegod.raftbbs.store import identity
from diegod.raftbbs.store.identity import META_TABLE
from tests.unit.raftbbs.raft.lab import Lab, lab


@pytest.fixture
def cluster() -> Iterator[Lab]:
    with lab() as cluster:
        cluster.elect("A", "BC")
        cluster.step("A", b"one")
        cluster.settle()
        yield cluster


def _restart_in_epoch(cluster: Lab, who: str, epoch: int) -> None:
    """Restart a member in another epoch, as after a recovery that retains all three members."""
    cluster.crash(who)
    environment, store_identity = identity.load(cluster.directory / who, durable=False)
    meta = environment.table(META_TABLE)
    with environment.begin_write() as transaction:
        identity.write(transaction, meta, replace(store_identity, epoch=epoch))
    environment.close()
    cluster.start(who)


def _reasons(cluster: Lab, who: str, peer: str) -> set[str]:
    return {
        rejection.reason for by, rejection in cluster.refused if (by, rejection.peer) == (who, peer)
    }


def test_members_of_different_epochs_reject_each_other_with_a_reason(cluster: Lab) -> None:
    _restart_in_epoch(cluster, "B", 2)
    cluster.settle()
    assert any(
        "its store has epoch 2, but this member has epoch 1" in r
        for r in _reasons(cluster, "A", "B")
    )
    assert any(
        "its store has epoch 1, but this member has epoch 2" in r
        for r in _reasons(cluster, "B", "A")
    )
    assert any("join again (diegod bbs join)" in reason for reason in _reasons(cluster, "B", "C"))


def test_nothing_is_replicated_between_epochs(cluster: Lab) -> None:
    _restart_in_epoch(cluster, "B", 2)
    before = cluster.applied("B")
    cluster.step("A", b"two")
    cluster.settle()
    assert cluster.applied("A")[-1] == b"two"  # A and C are a majority of their epoch
    assert cluster.applied("B") == before


def test_candidate_of_a_later_epoch_gets_no_vote(cluster: Lab) -> None:
    _restart_in_epoch(cluster, "B", 2)
    cluster.crash("A")
    cluster.expire("B")
    for _ in range(4):
        cluster.step("B")
        cluster.pump("B", "C")
        cluster.step("C")
        cluster.pump("C", "B")
    assert not cluster.step("B").leadership.leads


def test_hello_contains_the_members_epoch(cluster: Lab) -> None:
    _restart_in_epoch(cluster, "B", 7)
    cluster.isolate("B")
    cluster.link("B", "A")
    (hello,) = [f.hello for _, f in cluster.step("B").outbox if f.HasField("hello")]
    assert hello.epoch == 7
