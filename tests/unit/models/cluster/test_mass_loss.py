"""Detection of a mass loss. tests/unit/scheduler/core tests how it delays repairs."""

import pytest

from diegod.models.cluster.mass_loss import MassLossLimits, mass_loss

LIMITS = MassLossLimits()


def lost_at(*moments: float) -> list[tuple[float, str]]:
    return [(at, f"c{number}") for number, at in enumerate(moments)]


@pytest.mark.parametrize(
    ("missing", "present", "now", "expected"),
    [
        ([], 5, 100, None),
        (lost_at(100, 100), 1, 100, (2, 3, 400, ("c0", "c1"))),
        (lost_at(100, 100), 1, 399.9, (2, 3, 400, ("c0", "c1"))),
        (lost_at(100, 100), 1, 400, None),  # the hold is over
        (lost_at(100, 100), 2, 100, None),  # exactly half of the cells are lost
        (lost_at(100), 0, 100, None),  # the cluster has fewer than three cells
        (lost_at(90, 100), 1, 100, (2, 3, 400, ("c0", "c1"))),  # within one lease
        (lost_at(89, 100), 1, 100, None),  # more than one lease apart
        (lost_at(0, 100, 100), 1, 100, (2, 3, 400, ("c1", "c2"))),  # c0 was lost long before
        (lost_at(100, 100, 150), 0, 150, (2, 3, 400, ("c0", "c1"))),  # c2 was still present
    ],
)
def test_losing_most_cells_within_one_lease_is_a_mass_loss(
    missing: list[tuple[float, str]],
    present: int,
    now: float,
    expected: tuple[int, int, float, tuple[str, ...]] | None,
) -> None:
    found = mass_loss(missing, present, now, LIMITS)
    assert (found and (found.lost, found.of, found.until, found.cell_ids)) == expected
