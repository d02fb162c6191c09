"""Binpack: picks the fullest cell that fits, so that other cells stay free for large workloads.

Zones are balanced first, as in `spread`: packing must not put all of an LRP in one zone.
"""

from collections.abc import Callable

import numpy as np

from diegod.contracts.strategy import CellColumns, Floats, Work
from diegod.scheduler.core.auction.cell_table import CellRows

#: Using the last container slot of a cell that has memory left would strand that memory, so it is
#: the last resort. Each weight outweighs any memory in MB, and the previous weight.
_STRANDED_WEIGHT = float(2**32)
_ZONE_WEIGHT = float(2**34)


class Binpack:
    """Scores each cell by the memory, in MB, that it would have left. The lowest score wins."""

    only_grows = False

    def score(self, cells: CellColumns, work: Work) -> Floats:
        left = cells.memory_mb_free - work.memory_mb
        is_last = (cells.containers_free <= work.containers) | (cells.disk_mb_free <= work.disk_mb)
        score: Floats = left + ((left > 0) & is_last) * _STRANDED_WEIGHT
        if work.kind != "task":
            in_zone = cells.same_process_in_zone
            score += (in_zone - np.min(in_zone, initial=in_zone.max(initial=0))) * _ZONE_WEIGHT
        return score

    def scorer(self, rows: CellRows, work: Work) -> Callable[[int], float]:
        """Return a function that computes `score` for one cell, ignoring instances of the LRP."""
        memory_mb_free, disk_mb_free = rows.memory_mb_free, rows.disk_mb_free
        containers_free = rows.containers_free

        def score(row: int) -> float:
            left = memory_mb_free[row] - work.memory_mb
            is_last = containers_free[row] <= work.containers or disk_mb_free[row] <= work.disk_mb
            return float(left) + (_STRANDED_WEIGHT if left > 0 and is_last else 0.0)

        return score

    def sibling_weight(self, same_process: int, outdated: int) -> float:
        return 0.0
