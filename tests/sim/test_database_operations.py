"""Runs all operations of databases concurrently, with lost clients, leaders and cells."""

from collections import Counter

import pytest

from tests.sim.databases.run import COUNTS, SUCCESSES, simulate

pytestmark = pytest.mark.long


def _require_events(needed, seeds, **options):
    """Run seeds until each event has occurred. Any change of the product changes their stories."""
    counts = Counter()
    for seed in seeds:
        report = simulate(seed, **options)
        assert report.violations == [], f"seed {seed}, with {options}"
        counts += report.counts + report.faults
        if all(counts[each] for each in needed):
            return
    assert [each for each in needed if not counts[each]] == []


@pytest.mark.ci
def test_each_operation_succeeds_under_faults():
    faults = ("client lost", "leader changes", "machine lost", "inherited operations")
    _require_events((*SUCCESSES, *faults), range(24, 34), faults_s=40.0)


def test_the_invariants_hold_under_all_faults():
    _require_events(COUNTS, range(1, 11))
