"""Tests the invariants of the simulated app deployments."""

import pytest

from tests.sim.ring import simulate
from tests.sim.scenarios.apps import deployments_never_interleave
from tests.sim.scenarios.git import commits_are_tried_once
from tests.sim.scenarios.lost_clients import releases_of_lost_clients

pytestmark = pytest.mark.long


def test_deployments_never_interleave():
    report = simulate(5, tell=deployments_never_interleave)
    assert report.violations == []
    assert report.counts["takeovers"] >= 1
    assert report.counts["late rollouts rejected"] == 1
    assert report.counts["releases"] >= 3


@pytest.mark.parametrize("seed", [pytest.param(1, marks=pytest.mark.ci), 2, 3])
def test_the_cluster_finishes_the_releases_of_lost_clients(seed):
    report = simulate(seed, tell=releases_of_lost_clients)
    assert report.violations == []
    assert report.counts["releases completed"] >= 2
    assert report.counts["releases undone"] >= 3
    assert report.counts["scheduled runs"] >= 1


@pytest.mark.parametrize("seed", [pytest.param(1, marks=pytest.mark.ci), 2, 3])
def test_commits_are_tried_once_and_in_order(seed):
    report = simulate(seed, tell=commits_are_tried_once)
    assert report.violations == []
    assert report.counts["deployments run"] >= 10
