"""Detects mass loss: so many cells are lost at once that a network partition is the likely cause.

After a mass loss, no workload is stopped or replaced during a hold period. In a partitioned
cluster, moving half of all workloads to the other half would do more harm than waiting for the
cells to return. The brain applies the hold. The BBS reports it to users, based on the settings that
the brain recorded.
"""

from bisect import bisect_left
from collections.abc import Sequence
from dataclasses import dataclass

from diegod.models.cluster.outages import Standstill, deadline


@dataclass(frozen=True)
class MassLossLimits:
    """The thresholds that define a mass loss, and the duration of its hold period."""

    lease_ttl_s: float = 10.0  # losses this close together count as one
    mass_loss_percent: int = 50  # losing more cells than this at once pauses replacements
    mass_loss_cells_min: int = 3  # the pause applies only to clusters with this many cells or more
    mass_loss_hold_s: float = 300.0  # the pause lasts this long, or until enough cells return


@dataclass(frozen=True)
class MassLoss:
    """A mass loss whose hold period is active, so the brain stops and replaces no workload."""

    lost: int
    of: int
    until: float
    cell_ids: tuple[str, ...]  # the lost cells, in the order of their loss

    @property
    def reason(self) -> str:
        return (
            f"{self.lost} of {self.of} cells were lost at once: "
            "no workloads are stopped or replaced until the cells return or the hold period expires"
        )


def mass_loss(
    missing: Sequence[tuple[float, str]],
    present_count: int,
    now: float,
    limits: MassLossLimits,
    standstills: Sequence[Standstill] = (),
) -> MassLoss | None:
    """Return the active mass loss whose hold period ends last, or None if no hold is active.

    `missing` has the time of loss and the id of each missing cell, oldest first. It excludes the
    cells whose loss an operator has accepted. A cell that has returned no longer counts as lost, so
    the hold ends once enough cells return. Cells that were lost long before the others count
    neither as lost nor toward the size of the cluster.
    """
    for last in reversed(range(len(missing))):
        lost_at = missing[last][0]
        until = deadline(lost_at, limits.mass_loss_hold_s, standstills)
        if now >= until:
            return None
        first = bisect_left(missing, (lost_at - limits.lease_ttl_s, ""))
        lost = last + 1 - first
        of = present_count + len(missing) - first
        if _is_mass(lost, of, limits):
            return MassLoss(lost, of, until, tuple(c for _, c in missing[first : last + 1]))
    return None


def _is_mass(lost: int, total: int, limits: MassLossLimits) -> bool:
    return total >= limits.mass_loss_cells_min and lost * 100 > total * limits.mass_loss_percent
