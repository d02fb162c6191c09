"""An idle leader sends fewer heartbeats, and a failure is detected as soon as in a busy cluster."""

from contextlib import contextmanager

from tests.unit.raftbbs.raft.lab import lab


@contextmanager
def idle_cluster():
    with lab() as cluster:
        cluster.elect("A", "BC")
        for _ in range(30):
            heartbeat(cluster)
        yield cluster


def heartbeat(cluster, followers="BC"):
    """Run the leader at its next deadline, and let these members reply. Return the time passed."""
    waited_s = cluster["A"].next_deadline() - cluster.now
    cluster.step("A", seconds=waited_s)
    for each in (*followers, "A"):
        cluster.pump_all()
        cluster.step(each)
    return round(waited_s, 3)


def test_an_idle_leader_sends_half_as_many_heartbeats():
    with idle_cluster() as cluster:
        assert {heartbeat(cluster) for _ in range(10)} == {0.2}


def test_followers_tolerate_the_same_pause_and_wait_no_longer():
    with idle_cluster() as cluster:
        timeouts_s = []
        for _ in range(100):
            heartbeat(cluster)
            timeouts_s.append(cluster["B"].next_deadline() - cluster.now)
        assert 0.2 + 0.4 <= min(timeouts_s) < max(timeouts_s) <= 1.0


def test_a_write_restores_the_short_interval():
    with idle_cluster() as cluster:
        cluster.step("A", b"write")
        assert max(heartbeat(cluster) for _ in range(10)) == 0.1


def test_an_unanswered_heartbeat_is_repeated_at_the_short_interval():
    with idle_cluster() as cluster:
        intervals_s = []
        while cluster.leadership("A").leads:
            intervals_s.append(heartbeat(cluster, followers=""))
        assert set(intervals_s[1:]) == {0.1}
        assert round(sum(intervals_s), 3) <= 1.1
