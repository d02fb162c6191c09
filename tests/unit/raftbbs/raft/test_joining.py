"""A joining member starts from a snapshot, because the log can have entries of any format."""

from functools import partial

import pytest

from diegod.raftbbs.raft.engine import Engine
from diegod.raftbbs.raft.journal import FIRST_INDEX
from diegod.raftbbs.replica import Replica
from diegod.raftbbs.store.counters import CLUSTER_FORMAT
from diegod.raftbbs.store.tables import Tables
from tests.unit.raftbbs.raft.lab import lab

WRITTEN = [b"first", b"second"]


def engine_with_format(environment, *arguments, **options):
    return Engine(environment, *arguments, state=Replica(Tables.open(environment)), **options)


@pytest.fixture
def cluster():
    """The log of the leader A was never compacted, and B is a learner without a store."""
    with lab("AB", initial="A", engine_class=engine_with_format) as cluster:
        cluster.elect("A", "")
        cluster.step("A", *WRITTEN)
        cluster.settle()
        cluster.change("A", "A", "B")
        cluster.settle()
        assert cluster.leadership("A").log_first == FIRST_INDEX
        yield cluster


def test_a_joining_member_installs_a_snapshot_although_the_log_is_complete(cluster):
    cluster.start_new_member("B", "A")
    cluster.settle(rounds=20)
    assert cluster.replaced == ["B"]
    assert cluster.leadership("B").log_first > len(WRITTEN) + FIRST_INDEX
    assert cluster.leadership("B").cluster_format == CLUSTER_FORMAT
    cluster.step("A", b"third")
    cluster.settle()
    assert cluster.applied("B") == cluster.applied("A")
    assert cluster.leadership("A").ready_learners == ("B",)


def test_a_leader_that_replays_its_log_changes_nothing_and_is_rarely_asked_again(cluster):
    """A leader of 0.6 ignores the request for a snapshot."""
    replays = []

    def pump(deliver, a, b):
        for frame in cluster.queues[a, b]:
            if frame.HasField("append_reply"):
                frame.append_reply.needs_snapshot = False
            replays.extend(frame.append_entries.entries[:1])
        deliver(a, b)

    cluster.pump = partial(pump, cluster.pump)
    cluster.start_new_member("B", "A")
    cluster.settle(rounds=100)
    assert 1 < len(replays) <= 10
    assert (cluster.applied("B"), cluster.leadership("B").log_last) == ([], FIRST_INDEX)
    assert cluster.leadership("A").ready_learners == ()

    del cluster.pump
    cluster.settle(rounds=40)
    assert cluster.applied("B") == cluster.applied("A")
