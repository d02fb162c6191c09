"""The time that a majority of clocks agrees on, and alarms about skewed clocks."""

from collections.abc import Sequence

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from diegod.models.timestamps import NS_PER_S
from diegod.raftbbs.core.clocks.clock_alarms import clock_alarms
from diegod.raftbbs.core.clocks.member_clocks import AgreedTime, MemberClocks, agreement

HOUR = 3600
NOW = 1_800_000_000


def test_the_median_of_three_clocks_is_used() -> None:
    assert agreement([100, 103, 9000], 3) == AgreedTime(103, 103)
    assert agreement([-9000, 100, 103], 3) == AgreedTime(100, 100)


def test_two_differing_clocks_yield_a_time_range() -> None:
    assert agreement([100, 9000], 3) == AgreedTime(100, 9000)
    assert agreement([100, 9000], 2) == AgreedTime(100, 9000)


def test_one_clock_suffices_for_one_voter_but_not_for_three() -> None:
    assert agreement([100], 3) is None
    assert agreement([100], 1) == AgreedTime(100, 100)


@pytest.mark.integration
@given(
    st.integers(1, 7).flatmap(
        lambda voters: st.tuples(
            st.just(voters), st.lists(st.integers(-100, 100), min_size=0, max_size=voters)
        )
    )
)
@settings(derandomize=True, deadline=None)
def test_a_majority_of_voters_supports_both_bounds_of_the_agreed_time(
    case: tuple[int, Sequence[int]],
) -> None:
    voters, clocks = case
    agreed = agreement(clocks, voters)
    assert (agreed is None) == (2 * len(clocks) <= voters)
    if agreed is not None:
        assert agreed.earliest_ns <= agreed.latest_ns
        assert 2 * sum(clock >= agreed.earliest_ns for clock in clocks) > voters
        assert 2 * sum(clock <= agreed.latest_ns for clock in clocks) > voters


class TestClockReports:
    def test_a_clock_is_extrapolated_between_reports_and_ignored_after_10_s(self) -> None:
        clocks = MemberClocks()
        clocks.heard("b", 500 * NS_PER_S, 7.0)
        assert clocks.now(["a", "b"], 9.0) == {"b": 502 * NS_PER_S}
        assert clocks.now(["a", "b"], 17.1) == {}

    def test_a_delayed_message_does_not_make_a_clock_appear_slow(self) -> None:
        clocks = MemberClocks()
        clocks.heard("b", 500 * NS_PER_S, 7.0)
        clocks.heard("b", 503 * NS_PER_S, 10.9)
        assert clocks.now(["b"], 11.0) == {"b": 504 * NS_PER_S}

    def test_a_clock_that_was_set_back_is_accepted(self) -> None:
        """The change applies immediately, or within 10 s if message delay could explain it."""
        clocks = MemberClocks()
        clocks.heard("b", (500 + HOUR) * NS_PER_S, 0.0)
        clocks.heard("b", 501 * NS_PER_S, 1.0)
        assert clocks.now(["b"], 1.0) == {"b": 501 * NS_PER_S}
        for second in range(2, 13):
            clocks.heard("b", (500 + second) * NS_PER_S - NS_PER_S // 2, float(second))
        assert clocks.now(["b"], 12.0) == {"b": 512 * NS_PER_S - NS_PER_S // 2}


def alarms(voters: int, cluster_s: int = NOW, **clocks_s: int) -> list[str]:
    clocks = {name: at * NS_PER_S for name, at in clocks_s.items()}
    return list(clock_alarms(clocks, voters, cluster_s * NS_PER_S))


class TestAlarms:
    def test_clocks_that_agree_raise_no_alarm(self) -> None:
        assert alarms(3, a=NOW, b=NOW + 1, c=NOW - 2) == []

    @pytest.mark.parametrize(("off_s", "said"), [(HOUR, "60 min ahead"), (-86_400, "24 h behind")])
    def test_the_skewed_clock_is_reported_regardless_of_leader_and_cluster_time(
        self, off_s: int, said: str
    ) -> None:
        for cluster_s in (0, NOW, NOW - HOUR):
            [alarm] = alarms(3, cluster_s, a=NOW, b=NOW + off_s, c=NOW)
            assert alarm.startswith(f"the clock of b is {said}")
            assert "timedatectl set-ntp true" in alarm

    def test_two_differing_clocks_are_both_named_in_one_alarm(self) -> None:
        [alarm] = alarms(3, a=NOW, c=NOW + HOUR)
        assert alarm.startswith("the clocks of a and c are 60 min apart")

    def test_cluster_time_ahead_of_all_clocks_is_not_attributed_to_a_member(self) -> None:
        [alarm] = alarms(1, NOW + HOUR, a=NOW)
        assert alarm.startswith("the cluster's time is 60 min ahead of its members' clocks")
        assert "in 10 h" in alarm

    def test_a_restart_after_an_overnight_outage_raises_no_clock_alarm(self) -> None:
        assert alarms(3, NOW - 8 * HOUR, a=NOW, b=NOW, c=NOW) == []
