"""Tests the invariants of the image build simulation."""

import pytest

from tests.sim.ring import simulate
from tests.sim.scenarios.builds import builds_survive_faults

pytestmark = pytest.mark.long


def test_builds_survive_faults():
    report = simulate(1, tell=builds_survive_faults)
    assert report.violations == []
    assert report.counts["builds"] == 8
