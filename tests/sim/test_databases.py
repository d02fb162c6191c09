"""Tests the invariants of databases' records, with seeds of the BBS simulation that have them."""

from collections import Counter

import pytest

from tests.sim.bbs import databases
from tests.sim.bbs.run import simulate

pytestmark = pytest.mark.long

#: One seed rarely has every operation.
_SEEDS = (2, 9, 15, 24)


def test_records_agree_with_their_parts_under_faults() -> None:
    counts = Counter()
    for seed in _SEEDS:
        report = simulate(seed)
        assert report.violations == [], f"make sim SIM=bbs SEEDS={seed}..{seed}"
        counts += report.counts
    assert [each for each in databases.COUNTS if not counts[each]] == []
