"""Cluster outages extend deadlines."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from diegod.models.cluster.outages import Standstill, deadline

HOURS = 3600.0


def test_outage_extends_a_deadline_by_its_duration() -> None:
    night = Standstill(1010.0, 1010.0 + 8 * HOURS)
    assert deadline(1000.0, 60.0, [night]) == 1060.0 + 8 * HOURS
    assert deadline(1000.0, 5.0, [night]) == 1005.0  # the deadline passed before the outage


def test_outage_before_a_timeout_starts_does_not_extend_its_deadline() -> None:
    assert deadline(2000.0, 60.0, [Standstill(1000.0, 1500.0)]) == 2060.0
    assert deadline(1400.0, 60.0, [Standstill(1000.0, 1500.0)]) == 1560.0


def test_infinite_deadline_stays_infinite() -> None:
    assert deadline(1000.0, float("inf"), [Standstill(1010.0, 1020.0)]) == float("inf")


@pytest.mark.integration
@given(
    st.lists(st.integers(0, 50), min_size=2, max_size=12),
    st.integers(0, 300),
    st.integers(0, 300),
)
@settings(derandomize=True, deadline=None, max_examples=200)
def test_time_until_the_deadline_without_outages_equals_the_timeout(
    steps: list[int], since: int, after: int
) -> None:
    """The expected uptime is counted second by second."""
    edges = [sum(steps[: number + 1]) for number in range(len(steps) // 2 * 2)]
    standstills = [
        Standstill(*pair) for pair in zip(edges[::2], edges[1::2], strict=True) if pair[0] < pair[1]
    ]
    at = deadline(since, after, standstills)
    ran = sum(
        not any(each.began_at <= second < each.ended_at for each in standstills)
        for second in range(since, int(at))
    )
    assert ran == after
