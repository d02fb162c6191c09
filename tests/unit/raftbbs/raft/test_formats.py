"""Compatibility between members of different releases, and raising the cluster format."""

from collections.abc import Iterator

import pytest

from diegod.internal.v1.raft_pb2 import RaftFrame, RaftHello
from diegod.models.cluster.oldest_release import OLDEST_FORMAT as OLDEST
from diegod.raftbbs.raft.formats import compatibility_error
from diegod.raftbbs.store.counters import CLUSTER_FORMAT as LATEST
from diegod.raftbbs.store.counters import NO_FORMAT
from tests.unit.raftbbs.raft.bbs_members import BbsMember
from tests.unit.raftbbs.raft.lab import Lab, hello_of, lab


@pytest.fixture
def cluster() -> Iterator[Lab]:
    with lab(member_class=BbsMember) as cluster:
        cluster.elect("A", "BC")
        cluster.settle()
        yield cluster


@pytest.mark.parametrize(
    ("store_format", "readable_format", "cluster_format", "expected"),
    [
        (OLDEST, OLDEST, OLDEST, ""),
        (OLDEST, LATEST, LATEST, ""),  # the peer has not applied the new format yet
        (LATEST, LATEST, OLDEST, ""),  # this member has not applied it yet
        (NO_FORMAT, LATEST, LATEST, ""),  # the peer is joining
        (OLDEST, OLDEST, NO_FORMAT, ""),  # this member is joining
        (OLDEST - 1, OLDEST - 1, NO_FORMAT, "it is older than diegod 0.6: install that release"),
        (OLDEST - 1, OLDEST - 1, OLDEST, "it is older than diegod 0.6: install that release"),
        (OLDEST, OLDEST, LATEST, f"it supports formats up to {OLDEST}, but the cluster uses "),
        (LATEST + 1, LATEST + 1, LATEST, f"it reports cluster format {LATEST + 1}, but "),
    ],
)
def test_peer_is_rejected_only_if_formats_are_incompatible(
    store_format: int, readable_format: int, cluster_format: int, expected: str
) -> None:
    hello = RaftHello(store_format=store_format, readable_format=readable_format)
    found = compatibility_error(hello, cluster_format)
    assert found.startswith(expected)
    assert bool(found) == bool(expected)


def test_a_new_cluster_has_the_latest_format_before_its_first_entry() -> None:
    with lab(member_class=BbsMember) as cluster:
        cluster.isolate("B")
        cluster.join("B")
        hello = cluster.step("B").outbox[0][1].hello
    assert (hello.store_format, hello.readable_format) == (LATEST, LATEST)


def test_cluster_format_can_be_raised_only_while_all_members_are_connected(cluster: Lab) -> None:
    assert cluster.leadership("A").readable_format == LATEST
    cluster.isolate("C")
    cluster.step("A")
    assert cluster.leadership("A").readable_format == OLDEST
    cluster.join("C")
    cluster.settle()
    assert cluster.leadership("A").readable_format == LATEST


def test_reported_readable_format_never_exceeds_what_the_leader_can_read(cluster: Lab) -> None:
    for peer in "BC":
        later = hello_of(peer, readable_format=LATEST + 1)
        cluster.members["A"].inbox.append((peer, RaftFrame(hello=later)))
    assert cluster.step("A").refused == []
    assert cluster.leadership("A").readable_format == LATEST
