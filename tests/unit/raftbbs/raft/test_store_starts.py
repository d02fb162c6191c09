"""Two processes that run on copies of one store. Only the one that started later is accepted."""

from collections.abc import Iterator

import pytest

from diegod.internal.v1.raft_pb2 import RaftFrame, RaftHello
from tests.unit.raftbbs.raft.lab import Lab, lab


@pytest.fixture
def cluster() -> Iterator[Lab]:
    with lab() as cluster:
        cluster.elect("A", "BC")
        cluster.settle()
        yield cluster


def _hello(cluster: Lab, who: str) -> RaftHello:
    """Return the hello that a member would send on a new connection."""
    return cluster[who]._message_filter._handshake.hello().hello


def _send_hello(cluster: Lab, by: str, peer: str, hello: RaftHello) -> list[str]:
    cluster.members[by].inbox.append((peer, RaftFrame(hello=hello)))
    return [rejection.reason for rejection in cluster.step(by).refused]


def test_each_restart_increments_the_start_count(cluster: Lab) -> None:
    first = _hello(cluster, "C")
    cluster.crash("C")
    cluster.start("C")
    again = _hello(cluster, "C")
    assert (first.life, again.life) == (1, 2)
    assert cluster.refused == []
    assert _hello(cluster, "C") == again


def test_member_is_rejected_after_a_copy_of_its_store_starts(cluster: Lab) -> None:
    original = _hello(cluster, "C")
    cluster.crash("C")
    cluster.start("C")  # to the other members, this looks like a copy starting
    (reason,) = _send_hello(cluster, "A", "C", original)
    assert reason == (
        "its store was copied: another process uses it with start count 2, and this one reports "
        "1; stop one of the two"
    )
    assert cluster.leadership("A").alarms == (f"C is rejected: {reason}",)
    assert _send_hello(cluster, "A", "C", _hello(cluster, "C")) == []
    assert cluster.leadership("A").alarms == ()


def test_only_the_first_of_two_store_copies_with_equal_start_counts_may_connect(
    cluster: Lab,
) -> None:
    known = _hello(cluster, "C")
    other = RaftHello()
    other.CopyFrom(known)
    other.process = known.process + 1
    assert len(_send_hello(cluster, "A", "C", other)) == 1
    assert _send_hello(cluster, "A", "C", known) == []
