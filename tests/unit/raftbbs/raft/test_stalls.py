"""A slow flush causes no election, but a leader whose disk stays slow is replaced."""

import pytest

from diegod.internal.v1.raft_pb2 import Busy, RaftFrame
from diegod.raftbbs.raft.stalls import CHECK_INTERVAL_S, CREDIT_MAX_S, STALL_S, StallReports
from tests.unit.raftbbs.raft.lab import lab


@pytest.fixture
def cluster():
    with lab() as cluster:
        cluster.elect("A", "BC")
        cluster.settle()
        cluster.step("A", seconds=0.1)  # a heartbeat starts the timeouts of the followers
        for _ in range(2):
            cluster.pump_all()
            for each in "BCA":
                cluster.step(each)
        yield cluster


def stall(cluster, who, seconds, reports):
    """Run only the other members. Return how long it took until the leader changed, if it did."""
    others = [each for each in cluster.ids if each not in who]
    term = cluster.leadership("A").term
    for number in range(1, round(seconds / CHECK_INTERVAL_S) + 1):
        cluster.now += CHECK_INTERVAL_S
        for each in who:
            leadership = cluster.leadership(each)
            if frame := reports.setdefault(each, StallReports()).check(
                leadership, number * CHECK_INTERVAL_S
            ):
                for peer in others:
                    cluster.queues[each, peer].append(frame)
        for each in others * 3:
            cluster.pump_all()
            cluster.step(each)
        if not cluster.leadership("A").leads or any(
            cluster.leadership(e).term > term for e in others
        ):
            return number * CHECK_INTERVAL_S
    return None


@pytest.mark.parametrize("who", ["A", "BC"])
def test_a_slow_flush_does_not_change_the_leader(cluster, who):
    assert stall(cluster, who, CREDIT_MAX_S, {}) is None


@pytest.mark.parametrize("who", ["A", "BC"])
def test_leader_is_replaced_when_a_disk_hangs(cluster, who):
    assert CREDIT_MAX_S < stall(cluster, who, 60, {}) < CREDIT_MAX_S + 2.5


def test_busy_reports_stop_after_repeated_stalls_and_resume_after_a_pause(cluster):
    reports, leadership = StallReports(), cluster.leadership("A")

    def reported(step_checks, pause_checks):
        ages = [0.0] * pause_checks + [n * CHECK_INTERVAL_S for n in range(step_checks)]
        return sum(reports.check(leadership, age) is not None for age in ages)

    assert [reported(12, 0) for _ in range(10)][-1] <= 1
    assert {reported(12, 50) for _ in range(10)} == {10}


@pytest.mark.parametrize(
    ("peer", "terms_ago", "leads"), [("A", 1, True), ("A", 0, False), ("C", 0, True)]
)
def test_busy_report_delays_an_election_only_if_the_current_leader_sent_it(
    cluster, peer, terms_ago, leads
):
    busy = Busy(term=cluster.leadership("B").term - terms_ago, leads=leads)
    for _ in range(11):
        cluster.members["B"].inbox.append((peer, RaftFrame(busy=busy)))
        cluster.step("B", seconds=0.1)
    assert "pre_vote_request" in cluster.kinds("B", "C")


@pytest.mark.parametrize("began_s", [0.0, 0.05, 0.1, 0.19])
def test_a_stall_is_reported_in_time_although_an_idle_member_is_checked_less_often(
    cluster, began_s
):
    reports, leadership = StallReports(), cluster.leadership("A")
    now = step_s = 0.0
    assert reports.pause_s(step_s) == STALL_S
    while not reports.check(leadership, step_s):
        now += reports.pause_s(step_s)
        step_s = now - began_s
    assert step_s <= STALL_S + CHECK_INTERVAL_S
