"""Refills of a lost volume, with faults."""

from functools import partial
from pathlib import Path

import pytest

from tests.sim.ring import simulate
from tests.sim.scenarios import refills

pytestmark = pytest.mark.long


@pytest.mark.parametrize(
    "story",
    [
        refills.refill_survives_faults,
        refills.cell_returns_during_the_refill,
        refills.cell_returns_after_the_refill,
        refills.replaced_and_removed_files_stay,
    ],
)
def test_a_service_never_starts_without_its_data(story, tmp_path: Path) -> None:
    assert simulate(1, tell=partial(story, directory=tmp_path)).violations == []
