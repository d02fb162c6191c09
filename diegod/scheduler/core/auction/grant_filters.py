"""Placement filters that read cluster-wide settings: grants, and the locations of host paths."""

from abc import ABC, abstractmethod
from collections.abc import Hashable

import numpy as np

from diegod.contracts.strategy import CellColumns, Mask, Work
from diegod.models.settings.keys import GRANTS
from diegod.models.settings.needed_grants import missing_grants
from diegod.models.settings.table import set_command


class _SettingsFilter(ABC):
    def fixed_for(self, work: Work) -> Hashable:
        return work.grants and (work.grants, work.cell_id)

    def admits(self, cells: CellColumns, work: Work) -> Mask:
        if work.grants is None:
            return np.ones(len(cells), dtype=np.bool_)
        admitted = [not self._rejection(cells, row, work) for row in range(len(cells))]
        return np.array(admitted, dtype=np.bool_)

    def shortage(self, cells: CellColumns, row: int, work: Work) -> float:
        return 1.0

    @abstractmethod
    def _rejection(self, cells: CellColumns, row: int, work: Work) -> str:
        """Return why the cell is excluded, or "" if it is not."""


class GrantsFilter(_SettingsFilter):
    """The workload's domain must have a grant for each path, device or other host resource used."""

    def explain(self, cells: CellColumns, work: Work, refused: Mask) -> str:
        row = int(np.argmax(refused))
        return f"without a grant ({cells.cell_ids[row]} {self._rejection(cells, row, work)})"

    def explain_one(self, cells: CellColumns, row: int, work: Work) -> str:
        why, needed, cell = self._rejection(cells, row, work), work.grants, cells.records[row]
        if needed is None:
            return why
        missing = missing_grants(cell, cells.settings.granted(needed.domain, cell.cell_id), needed)
        command = set_command(GRANTS, needed.domain, [cell.cell_id], missing)
        return f"{why}. An admin can run: {command}" if missing else why

    def _rejection(self, cells: CellColumns, row: int, work: Work) -> str:
        return cells.settings.grant_denial(cells.records[row], work.grants) if work.grants else ""


class PathLocationsFilter(_SettingsFilter):
    """Unless it is pinned to a cell, a workload runs where its host paths were first used.

    Each instance of a global LRP is pinned to its cell.
    """

    def explain(self, cells: CellColumns, work: Work, refused: Mask) -> str:
        return f"without {self._rejection(cells, int(np.argmax(refused)), work)}"

    def explain_one(self, cells: CellColumns, row: int, work: Work) -> str:
        what = self._rejection(cells, row, work)
        return f"does not have {what}. To move it, see: diegod config set --help"

    def _rejection(self, cells: CellColumns, row: int, work: Work) -> str:
        if work.grants is None or work.cell_id:
            return ""
        return cells.settings.location_problem(cells.cell_ids[row], work.grants)
