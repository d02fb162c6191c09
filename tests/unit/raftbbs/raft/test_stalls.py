"""A slow flush causes no election, but a leader whose disk stays slow is replaced."""

from dataclasses import replace

import pytest

from diegod.internal.v1.raft_pb2 import Busy, RaftFrame
from diegod.raftbbs.raft.stalls import CHECK_INTERVAL_S, CREDIT_MAX_S, StallReports
from tests.unit.raftbbs.raft.lab import lab


@pytest.fixture
def table():
    with lab() as table:
        table.elect("A", "BC")
        table.settle()
        table.step("A", seconds=0.1)  # a heartbeat starts the timeouts of the followers
        for _ in range(2):
            table.pump_all()
            for each in "BCA":
                table.step(each)
        yield table


def stall(table, who, seconds, reports, cluster_format=5):
    """Run only the other members. Return how long it took until the leader changed, if it did."""
    others = [each for each in table.ids if each not in who]
    term = table.leadership("A").term
    for number in range(1, round(seconds / CHECK_INTERVAL_S) + 1):
        table.now += CHECK_INTERVAL_S
        for each in who:
            leadership = replace(table.leadership(each), cluster_format=cluster_format)
            if frame := reports.setdefault(each, StallReports()).check(
                leadership, number * CHECK_INTERVAL_S
            ):
                for peer in others:
                    table.queues[each, peer].append(frame)
        for each in others * 3:
            table.pump_all()
            table.step(each)
        if not table.leadership("A").leads or any(table.leadership(e).term > term for e in others):
            return number * CHECK_INTERVAL_S
    return None


@pytest.mark.parametrize("who", ["A", "BC"])
def test_a_slow_flush_does_not_change_the_leader(table, who):
    assert stall(table, who, CREDIT_MAX_S, {}) is None


@pytest.mark.parametrize("who", ["A", "BC"])
def test_a_disk_that_hangs_ends_the_leadership(table, who):
    assert CREDIT_MAX_S < stall(table, who, 60, {}) < CREDIT_MAX_S + 2.5


def test_members_of_an_earlier_format_get_no_reports(table):
    assert stall(table, "A", 60, {}, cluster_format=4) < 2.5


def test_repeated_stalls_use_up_the_credit_and_quiet_times_restore_it(table):
    reports, leadership = StallReports(), replace(table.leadership("A"), cluster_format=5)

    def reported(step_checks, pause_checks):
        ages = [0.0] * pause_checks + [n * CHECK_INTERVAL_S for n in range(step_checks)]
        return sum(reports.check(leadership, age) is not None for age in ages)

    assert [reported(12, 0) for _ in range(10)][-1] <= 1
    assert {reported(12, 50) for _ in range(10)} == {10}


@pytest.mark.parametrize(
    ("peer", "terms_ago", "leads"), [("A", 1, True), ("A", 0, False), ("C", 0, True)]
)
def test_only_the_current_leader_delays_an_election(table, peer, terms_ago, leads):
    busy = Busy(term=table.leadership("B").term - terms_ago, leads=leads)
    for _ in range(11):
        table.members["B"].inbox.append((peer, RaftFrame(busy=busy)))
        table.step("B", seconds=0.1)
    assert "pre_vote_request" in table.kinds("B", "C")
