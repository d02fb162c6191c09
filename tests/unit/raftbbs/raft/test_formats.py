"""Compatibility between members of different releases, and raising the cluster format."""

from collections.abc import Iterator

import pytest

from diegod.internal.v1.raft_pb2 import RaftFrame, RaftHello
from diegod.raftbbs.core.formats import FIRST_RELEASE
from diegod.raftbbs.raft.formats import compatibility_error
from diegod.raftbbs.store.counters import CLUSTER_FORMAT as LATEST
from tests.unit.raftbbs.raft.bbs_members import BbsMember, raise_format_entry
from tests.unit.raftbbs.raft.lab import Lab, lab


@pytest.fixture
def cluster() -> Iterator[Lab]:
    with lab(member_class=BbsMember) as cluster:
        cluster.elect("A", "BC")
        cluster.settle()
        yield cluster


@pytest.mark.parametrize(
    ("store_format", "format_max", "cluster_format", "expected"),
    [
        (1, 2, 1, ""),
        (1, 2, 2, ""),  # the peer has not applied the new format yet
        (2, 2, 1, ""),  # this member has not applied it yet
        (2, 3, 2, ""),
        (2, 2, 3, "it supports formats up to 2, but the cluster uses format 3: "),
        (LATEST + 1, LATEST + 1, LATEST, f"it reports cluster format {LATEST + 1}, but "),
    ],
)
def test_peer_is_rejected_only_if_formats_are_incompatible(
    store_format: int, format_max: int, cluster_format: int, expected: str
) -> None:
    hello = RaftHello(store_format=store_format, format_max=format_max)
    found = compatibility_error(hello, cluster_format)
    assert found.startswith(expected)
    assert bool(found) == bool(expected)


def test_hello_reports_the_cluster_format_and_the_readable_format(cluster: Lab) -> None:
    def reported_formats() -> tuple[int, int]:
        cluster.isolate("B")
        cluster.join("B")
        hello = cluster.step("B").outbox[0][1].hello
        cluster.settle()
        assert hello.format_max == FIRST_RELEASE  # a first-release leader raises to this value
        return hello.store_format, hello.readable_format

    assert reported_formats() == (1, LATEST)
    cluster.step("A", raise_format_entry())
    cluster.settle()
    assert reported_formats() == (2, LATEST)


def test_cluster_format_can_be_raised_only_while_all_members_are_connected(cluster: Lab) -> None:
    assert cluster.leadership("A").readable_format == LATEST
    cluster.isolate("C")
    cluster.step("A")
    assert cluster.leadership("A").readable_format == FIRST_RELEASE
    cluster.join("C")
    cluster.settle()
    assert cluster.leadership("A").readable_format == LATEST


def test_member_of_the_first_release_prevents_a_format_raise_and_is_rejected_after_one(
    cluster: Lab,
) -> None:
    hello = RaftHello(
        cluster_id="cluster", member_id="B", store_id="store-B", store_format=2, format_max=2
    )
    cluster.members["A"].inbox.append(("B", RaftFrame(hello=hello)))
    assert cluster.step("A").refused == []
    assert cluster.leadership("A").readable_format == FIRST_RELEASE
    for following in (2, 3):
        cluster.step("A", raise_format_entry(following))
        cluster.settle()
    cluster.members["A"].inbox.append(("B", RaftFrame(hello=hello)))
    (rejection,) = cluster.step("A").refused
    assert rejection.reason == (
        "it supports formats up to 2, but the cluster uses format 3: upgrade diegod on that member"
    )


def test_reported_readable_format_never_exceeds_what_the_leader_can_read(cluster: Lab) -> None:
    for peer in "BC":
        later = RaftHello(
            cluster_id="cluster", member_id=peer, store_id=f"store-{peer}", store_format=2
        )
        later.readable_format = LATEST + 1
        cluster.members["A"].inbox.append((peer, RaftFrame(hello=later)))
    cluster.step("A")
    assert cluster.leadership("A").readable_format == LATEST
