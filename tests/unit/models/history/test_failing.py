"""Which errors make a site fail, and when its failure began."""

from random import Random

import pytest

from diegod.models.history.failing import ErrorStreak
from diegod.v1.history_pb2 import HistoryPoint

OK, BAD, IDLE = [{"requests": 90}], [{"requests": 90, "errors": 30}], [{}]
ONE_OK = [{"requests": 1}]
ONE_ERROR, DOWN = [{"requests": 1, "errors": 1}], [{"requests": 90, "errors": 90}]


def start_of_failure(intervals, deployed_at=0, earlier_deployments=()):
    points = [HistoryPoint(at={"seconds": 10 * n}, **each) for n, each in enumerate(intervals)]
    streak = ErrorStreak(10 * len(points))
    streak.extend(points, 10)
    streak.drop_stray_errors(earlier_deployments)
    return streak.since // 10 if streak.is_failure(deployed_at) else None


CASES = {
    "a third fails": (OK * 50 + BAD * 7, 50),
    "less than a minute": (OK * 50 + DOWN * 5, None),
    "two bursts": (DOWN * 2 + OK * 4 + DOWN * 2, None),
    "a few failures on an idle site": ((ONE_ERROR + IDLE * 5) * 10, None),
    "every visit of a quiet site fails": (OK + (ONE_ERROR + IDLE * 11) * 20, 1),
    "many errors but a low share": ([{"requests": 10_000, "errors": 300}] * 50, None),
    "a short recovery": (BAD * 20 + OK * 3, 0),
    "a recovery": (DOWN * 200 + OK * 6, None),
    "an earlier failure": (DOWN * 100 + OK * 10 + BAD * 10, 110),
    "a restart of the routers": (OK + BAD * 10 + IDLE * 20 + BAD, 1),
    "one error, a few successes, and a failure": (ONE_ERROR + ONE_OK * 9 + DOWN * 7, 10),
    "one error long before a short burst": (ONE_ERROR + ONE_OK * 9 + DOWN * 5, None),
    "a site that is down half of the time": ((DOWN * 3 + OK * 3) * 5, 0),
    "no more visits": (BAD * 10 + IDLE * 180, None),
    "just started again": ([DOWN[0] | {"is_paused": True}] * 50 + DOWN * 2, None),
}


@pytest.mark.parametrize(("intervals", "start"), CASES.values(), ids=CASES)
def test_the_start_of_a_failure_is_derived_from_the_intervals(intervals, start):
    assert start_of_failure(intervals) == start


def test_a_deployment_ends_a_failure_unless_the_errors_continue():
    assert start_of_failure(BAD * 10 + IDLE, deployed_at=95) is None
    assert start_of_failure(BAD * 11, deployed_at=95) == 0


def test_a_few_errors_under_earlier_versions_do_not_start_the_failure():
    intervals = (ONE_ERROR + IDLE * 4) * 6 + DOWN * 7
    assert start_of_failure(intervals, earlier_deployments=range(45, 300, 50)) == 30


@pytest.mark.parametrize("first", [DOWN * 3, DOWN * 7 + IDLE * 9], ids=["no gap", "a failure"])
def test_a_deployment_that_does_not_fix_the_failure_does_not_restart_it(first):
    assert start_of_failure(first + DOWN * 7, earlier_deployments=[10 * len(first)]) == 0


@pytest.mark.parametrize("requests", [5, 50])
def test_random_errors_cause_no_false_alarm_and_do_not_hide_the_start(requests):
    random = Random(requests)

    def intervals(share):
        errors = (sum(random.random() < share for _ in range(requests)) for _ in range(100))
        return [{"requests": requests, "errors": each} for each in errors]

    for _ in range(20):
        healthy = intervals(0.005)
        assert start_of_failure(healthy) is None
        assert start_of_failure(healthy + intervals(1 / 3)) == pytest.approx(100, abs=6)
