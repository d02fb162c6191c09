"""Spread: distributes an LRP across zones, then across cells, then picks by load.

This is Diego's score (rep/resources.go ComputeScore, auctionrunner/zone_sorter.go).
"""

from collections.abc import Callable
from math import trunc

import numpy as np

from diegod.contracts.strategy import CellColumns, Floats, Ints, Work
from diegod.scheduler.core.auction.cell_table import CellRows

#: One more instance of the same process on the cell outweighs any load.
_SAME_PROCESS_WEIGHT = 1000.0
#: An outdated instance that still serves breaks ties against its cell. All of them together weigh
#: less than one instance that stays.
_OUTDATED_WEIGHT, _OUTDATED_MAX = 10.0, 90
#: One more instance in the zone outweighs 10,000 on the cell, so zones are balanced first.
_ZONE_WEIGHT = _SAME_PROCESS_WEIGHT * 10_000
#: Loads are truncated to multiples of 1 / this, so that adding the weights loses no precision.
#: Smaller differences, such as one megabyte in five terabytes, count as ties.
_RESOLUTION = float(2**24)


class Spread:
    """Scores each cell by its load and by the LRP's instances on it. The lowest score wins.

    Each starting container adds `starting_weight`, so that simultaneous starts go to different
    cells. `binpack_weight` makes the first cells of a zone fill up first.
    """

    only_grows = True

    def __init__(self, starting_weight: float = 0.25, binpack_weight: float = 0.0) -> None:
        self.starting_weight = starting_weight
        self.binpack_weight = binpack_weight

    def score(self, cells: CellColumns, work: Work) -> Floats:
        load = _used_share(cells, work)
        load += cells.starting * self.starting_weight
        if work.kind == "task":
            return _quantize(load) + cells.tasks * _SAME_PROCESS_WEIGHT
        if self.binpack_weight:
            load += cells.index_in_zone * self.binpack_weight
        load = _quantize(load)
        if cells.same_process_outdated is not None:
            load += np.minimum(cells.same_process_outdated, _OUTDATED_MAX) * _OUTDATED_WEIGHT
        load += cells.same_process * _SAME_PROCESS_WEIGHT
        load += _beyond_emptiest_zone(cells) * _ZONE_WEIGHT
        return load

    def scorer(self, rows: CellRows, work: Work) -> Callable[[int], float]:
        """Return a function that computes `score` for one cell, ignoring the LRP's other instances.

        The function's result must equal that of `score` exactly, including the rounding.
        """
        memory_mb, memory_mb_free = work.memory_mb, rows.memory_mb_free
        disk_mb, disk_mb_free = work.disk_mb, rows.disk_mb_free
        containers, containers_free = work.containers, rows.containers_free
        memory_mb_total, disk_mb_total = rows.memory_mb_total, rows.disk_mb_total
        containers_total = rows.containers_total
        starting, starting_weight = rows.starting, self.starting_weight
        is_task, tasks, index = work.kind == "task", rows.tasks, rows.index_in_zone
        binpack_weight = 0.0 if is_task else self.binpack_weight

        def score(row: int) -> float:
            load = (
                1.0
                - (memory_mb_free[row] - memory_mb) / (memory_mb_total[row] or 1)
                + (1.0 - (disk_mb_free[row] - disk_mb) / (disk_mb_total[row] or 1))
                + (1.0 - (containers_free[row] - containers) / (containers_total[row] or 1))
            ) / 3.0 + starting[row] * starting_weight
            if binpack_weight:
                load += index[row] * binpack_weight
            load = trunc(load * _RESOLUTION) / _RESOLUTION
            return load + tasks[row] * _SAME_PROCESS_WEIGHT if is_task else load

        return score

    def sibling_weight(self, same_process: int, outdated: int) -> float:
        weight = min(outdated, _OUTDATED_MAX) * _OUTDATED_WEIGHT
        return weight + same_process * _SAME_PROCESS_WEIGHT


def _used_share(cells: CellColumns, work: Work) -> Floats:
    """Return each cell's mean use of memory, disk and containers, including this workload."""
    share = _used(cells.memory_mb_total, cells.memory_mb_free, work.memory_mb)
    share += _used(cells.disk_mb_total, cells.disk_mb_free, work.disk_mb)
    share += _used(cells.containers_total, cells.containers_free, work.containers)
    share /= 3.0
    return share


def _used(total: Ints, free: Ints, requested: int) -> Floats:
    """Return the used fraction of a resource on each cell, including `requested`.

    A cell whose total is zero counts as full, instead of causing a division by zero.
    """
    share: Floats = 1.0 - (free - requested) / np.maximum(total, 1)
    return share


def _quantize(load: Floats) -> Floats:
    parts: Floats = np.trunc(load * _RESOLUTION) / _RESOLUTION
    return parts


def _beyond_emptiest_zone(cells: CellColumns) -> Ints:
    """Return how many more instances of the LRP each cell's zone has than the zone with the fewest.

    Relative counts keep the score small, so that its small terms do not lose floating-point
    precision.
    """
    counts = cells.same_process_in_zone
    beyond: Ints = counts - counts.min(initial=counts.max(initial=0))
    return beyond
