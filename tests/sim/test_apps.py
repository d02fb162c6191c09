"""The story of concurrent deployments keeps its invariants."""

import pytest

from tests.sim.apps import deployments_never_interleave
from tests.sim.ring import simulate

pytestmark = pytest.mark.long


def test_deployments_never_interleave():
    report = simulate(1, tell=deployments_never_interleave)
    assert report.violations == []
    assert report.counts["takeovers"] >= 1
    assert report.counts["late rollouts rejected"] == 1
    assert report.counts["releases"] >= 3
