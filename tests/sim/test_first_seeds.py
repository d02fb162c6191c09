"""The first seeds of every simulation of `make sim`. `test_database_operations` has its own."""

import pytest

from tests.sim.__main__ import SIMULATIONS

pytestmark = [pytest.mark.long, pytest.mark.ci]


@pytest.mark.parametrize("seed", [1, 2, 3])
@pytest.mark.parametrize("name", [each for each in SIMULATIONS if each != "databases"])
def test_no_invariant_is_violated(name, seed):
    report = SIMULATIONS[name].simulate(seed)
    assert report.violations == [], f"make sim SIM={name} SEEDS={seed}..{seed}"
