"""Random: picks any cell with enough capacity. It is a baseline for comparing strategies."""

from collections.abc import Sequence
from zlib import crc32

import numpy as np
from numpy.typing import NDArray

from diegod.contracts.strategy import CellColumns, Floats, Work


class Random:
    """Derives each score from a hash of `seed`, the workload and the cell.

    The same inputs thus give the same scores, so `explain` agrees with the auction.
    """

    def __init__(self, seed: str = "") -> None:
        self._seed = seed
        self._cell_hashes: tuple[Sequence[str], NDArray[np.uint64]] = ((), np.zeros(0, np.uint64))

    def score(self, cells: CellColumns, work: Work) -> Floats:
        """Return a score between 0 and 1 for each cell."""
        work_hash = crc32(f"{self._seed}/{work.kind}/{work.guid}/{work.index}".encode())
        mixed = self._numbers(cells.cell_ids) ^ np.uint64(work_hash << 32 | work_hash)
        for shift, factor in ((30, 0xBF58476D1CE4E5B9), (27, 0x94D049BB133111EB)):
            mixed = (mixed ^ (mixed >> np.uint64(shift))) * np.uint64(factor)  # as splitmix64 does
        share: Floats = ((mixed ^ (mixed >> np.uint64(31))) >> np.uint64(11)) / float(2**53)
        return share

    def _numbers(self, cell_ids: Sequence[str]) -> NDArray[np.uint64]:
        """Return one hash per cell. It is cached, because the cells do not change during an
        auction.
        """
        if self._cell_hashes[0] is not cell_ids:
            numbers = [crc32(cell_id.encode()) << 8 | 1 for cell_id in cell_ids]
            self._cell_hashes = cell_ids, np.array(numbers, dtype=np.uint64)
        return self._cell_hashes[1]
