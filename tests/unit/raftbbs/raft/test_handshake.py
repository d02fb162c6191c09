"""The hello check, which rejects a member that has lost its disk."""

from collections.abc import Iterator
from dataclasses import replace

import pytest

from diegod.internal.v1.raft_pb2 import RaftFrame, RaftHello
from diegod.raftbbs.raft.api import FrameRejection
from diegod.raftbbs.store.counters import CLUSTER_FORMAT
from diegod.raftbbs.store.identity import create, read
from tests.unit.raftbbs.raft.lab import Lab, hello_of, lab


@pytest.fixture
def cluster() -> Iterator[Lab]:
    with lab() as cluster:
        cluster.elect("A", "BC")
        cluster.settle()
        yield cluster


@pytest.mark.parametrize(
    ("hello", "reason"),
    [
        (hello_of("B", cluster_id="other"), "its store belongs to the cluster 'other'"),
        (hello_of("B", member_id="C"), "its store belongs to the member 'C'"),
        (
            hello_of("B", store_format=CLUSTER_FORMAT + 1),
            f"it reports cluster format {CLUSTER_FORMAT + 1}, but this version supports "
            f"formats up to {CLUSTER_FORMAT}: upgrade diegod on this member",
        ),
        (hello_of("B", store_id=""), "its store has no unique id: it is a copy"),
        (hello_of("B", store_id="store-A"), "its store has no unique id: it is a copy"),
        (
            hello_of("B", store_id="new"),
            "its store is 'new', but 'store-B' is expected: it must not vote",
        ),
    ],
)
def test_all_frames_from_a_peer_with_the_wrong_store_id_are_rejected(
    cluster: Lab, hello: RaftHello, reason: str
) -> None:
    cluster.queues["A", "B"].clear()
    cluster.members["A"].inbox.append(("B", RaftFrame(hello=hello)))
    assert cluster.step("A").refused == [FrameRejection("B", reason)]
    cluster.step("B", reads=1)
    cluster.pump("B", "A")
    refused = cluster.step("A", seconds=0.1).refused
    assert {rejection.reason for rejection in refused} == {reason}
    assert cluster.kinds("A", "B") == []
    cluster.members["A"].inbox.append(("B", RaftFrame(hello=hello_of("B"))))
    cluster.step("A", seconds=0.1)
    assert cluster.kinds("A", "B") == ["append_entries"]


def test_a_voter_that_lost_its_disk_does_not_vote(cluster: Lab) -> None:
    """The voter has forgotten its entries, so its vote could lose an acknowledged write."""
    cluster.step("A", b"acknowledged")
    cluster.isolate("C")
    cluster.settle("AB")
    store_identity = read(cluster.members["B"].environment)
    cluster.crash("B")
    cluster.directory = cluster.directory / "new"
    create(cluster.directory / "B", replace(store_identity, store_id="new"), durable=False)
    cluster.isolate("A")
    cluster.start("B")
    cluster.join("C")
    cluster.cut("A", "C")
    cluster.cut("C", "A")
    for _ in range(40):
        for who in "BC":
            cluster[who]._library.election_deadline = cluster.now
            cluster.step(who, seconds=0.2)
        cluster.pump_all()
        assert not cluster.leadership("B").leads
        assert not cluster.leadership("C").leads


def test_peer_store_id_is_remembered_across_a_restart(cluster: Lab) -> None:
    cluster.crash("A")
    cluster.members["A"] = cluster.member_class(cluster, "A")
    hello = hello_of("B", store_id="new")
    cluster.members["A"].inbox.append(("B", RaftFrame(hello=hello)))
    assert "but 'store-B' is expected" in cluster.step("A").refused[0].reason
