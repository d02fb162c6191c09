"""Replicated time follows a majority of clocks. It can jump forward, but never decreases."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from diegod.models.timestamps import NS_PER_S
from diegod.raftbbs.core.clocks.member_clocks import AgreedTime
from diegod.raftbbs.core.clocks.replicated_time import ReplicatedTime

HOUR = 3600.0
BEGIN = 1_000_000.0


def ns(seconds: float) -> int:
    return round(seconds * NS_PER_S)


def stamped(time: ReplicatedTime, monotonic_s: float, agreed_s: float) -> float:
    agreed = AgreedTime(ns(agreed_s), ns(agreed_s))
    return time.next_stamp(monotonic_s, 1, agreed) / NS_PER_S


def began() -> ReplicatedTime:
    time = ReplicatedTime(0, 0.0)
    time.observe(ns(BEGIN), 0.0)
    return time


def test_the_first_timestamp_is_the_agreed_time_or_else_the_leaders_clock() -> None:
    assert stamped(ReplicatedTime(0, 0.0), 5.0, 1000.0) == 1000.0
    assert ReplicatedTime(0, 0.0).next_stamp(5.0, ns(1000.0), None) == ns(1000.0)


def test_time_jumps_forward_if_a_majority_of_clocks_is_ahead() -> None:
    assert stamped(began(), 10.0, BEGIN + HOUR) == BEGIN + HOUR


def test_time_slows_down_until_a_lagging_majority_catches_up() -> None:
    time = began()
    assert stamped(time, 10.0, BEGIN + 10.0 - HOUR) == BEGIN + 9.0
    assert stamped(time, 20.0, BEGIN + 17.5) == BEGIN + 18.0
    assert stamped(time, 30.0, BEGIN + 27.5) == BEGIN + 27.5


def test_time_follows_the_leaders_monotonic_clock_without_a_majority() -> None:
    assert began().next_stamp(7.5, ns(BEGIN + HOUR), None) == ns(BEGIN + 7.5)


def test_time_advances_normally_within_the_agreed_range() -> None:
    agreed = AgreedTime(ns(BEGIN - HOUR), ns(BEGIN + HOUR))
    assert began().next_stamp(7.5, 1, agreed) == ns(BEGIN + 7.5)


@pytest.mark.integration
@given(st.lists(st.tuples(st.floats(0, 100), st.floats(0, 1e9)), max_size=50))
@settings(derandomize=True, deadline=None)
def test_timestamps_never_decrease(steps: list[tuple[float, float]]) -> None:
    time, monotonic = began(), 0.0
    for elapsed, agreed in steps:
        monotonic += elapsed
        before = time.last_ns
        at = time.next_stamp(monotonic, 1, AgreedTime(ns(agreed), ns(agreed)))
        assert at >= max(before, ns(agreed))
        assert at <= max(before + ns(elapsed) + 1, ns(agreed))


def test_time_advances_while_entries_are_in_flight() -> None:
    """Each entry is proposed as an earlier one is applied, and no elapsed time may be lost."""
    time = began()
    under_way: list[float] = []
    for tick in range(1, 1001):
        now = tick / 100
        under_way.append(stamped(time, now, BEGIN + now))
        if len(under_way) > 3:
            time.observe(ns(under_way.pop(0)), now)
    assert abs(under_way[-1] - BEGIN - 10) < 0.01


class TestOutages:
    def test_a_long_gap_between_two_leaders_is_an_outage(self) -> None:
        time = began()
        assert stamped(time, 0.1, BEGIN + HOUR) == BEGIN + HOUR
        assert time.stood_still_since_ns == ns(BEGIN)

    def test_an_outage_is_reported_until_its_end_is_applied(self) -> None:
        """The leader that would record the outage may fail before it does so."""
        time = began()
        stamped(time, 0.1, BEGIN + HOUR)
        stamped(time, 60.1, BEGIN + HOUR + 60)
        assert time.stood_still_since_ns == ns(BEGIN)
        time.observe(ns(BEGIN + HOUR + 60), 61.0)
        assert time.stood_still_since_ns == 0

    def test_an_election_or_an_idle_period_is_not_an_outage(self) -> None:
        time = began()
        for second in range(1, 100):
            time.told(ns(BEGIN + second), float(second))
        stamped(time, 102.0, BEGIN + 102)
        assert time.stood_still_since_ns == 0

    def test_a_time_report_from_the_leader_does_not_clear_an_outage(self) -> None:
        time = began()
        time.told(ns(BEGIN + HOUR), 1.0)
        assert time.stood_still_since_ns == ns(BEGIN)

    def test_a_forward_clock_jump_is_treated_as_an_outage(self) -> None:
        """Correcting a single member's clock by an hour must not make start timeouts expire."""
        time = began()
        stamped(time, 1.0, BEGIN + 1)
        stamped(time, 2.0, BEGIN + HOUR)
        assert time.stood_still_since_ns == ns(BEGIN + 1)
