"""Tests the invariants of databases' records, with a seed of the BBS simulation that has them."""

import pytest

from tests.sim.bbs import databases
from tests.sim.bbs.run import simulate

pytestmark = pytest.mark.long

_SEED = 10


def test_records_agree_with_their_parts_under_faults() -> None:
    report = simulate(_SEED)
    assert report.violations == [], f"make sim SIM=bbs SEEDS={_SEED}..{_SEED}"
    assert [each for each in databases.COUNTS if not report.counts[each]] == []
