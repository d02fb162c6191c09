"""An index of cluster-wide settings, with lookups of grants and host paths for placement.

A host path has a *location*: the cell on which a domain first used it. Workloads that mount the
path run only there, because another cell would give them an empty directory.
"""

import shlex
from collections.abc import Iterable, Mapping, Sequence

from diegod.models.definitions.host_access import is_within
from diegod.models.settings.grants import Grant, stored_grants
from diegod.models.settings.keys import GRANTS, PATH_LOCATIONS
from diegod.models.settings.needed_grants import NeededGrants, covering, grant_denial, is_listed
from diegod.v1.record_pb2 import Cell, Setting


class SettingsTable:
    def __init__(self, rows: Iterable[Setting] = ()) -> None:
        self._values: dict[tuple[str, str], dict[str, Sequence[str]]] = {}
        for row in rows:
            self.update(row)

    def update(self, row: Setting, *, removed: bool = False) -> None:
        by_cell = self._values.setdefault((row.key, row.domain), {})
        by_cell[row.cell_id] = tuple(row.values)
        if removed:
            del by_cell[row.cell_id]
        if not by_cell:
            del self._values[row.key, row.domain]

    def by_cell(self, key: str, domain: str) -> Mapping[str, Sequence[str]]:
        return self._values.get((key, domain), {})

    def granted(self, domain: str, cell_id: str) -> tuple[Grant, ...]:
        return stored_grants(self.by_cell(GRANTS, domain).get(cell_id, ()))

    def grant_denial(self, cell: Cell, needed: NeededGrants) -> str:
        return grant_denial(cell, self.granted(needed.domain, cell.cell_id), needed)

    def locations(self, domain: str, path: str) -> list[str]:
        """Return the cells that have the domain's data at this path, or [] if the path is unused.

        If a cell is recorded for the path, or else for its nearest parent, return that cell.
        Otherwise, return every cell that has data below the path.
        """
        known = [
            (located, cell_id)
            for cell_id, paths in self.by_cell(PATH_LOCATIONS, domain).items()
            for located in paths
        ]
        if above := [each for each in known if is_within(path, each[0])]:
            return [max(above, key=lambda each: len(each[0]))[1]]
        return sorted({cell_id for located, cell_id in known if is_within(located, path)})

    def is_located(self, domain: str, path: str) -> bool:
        """Return whether a cell is recorded as the location of the path or of a parent."""
        located = self.by_cell(PATH_LOCATIONS, domain).values()
        return any(is_within(path, each) for paths in located for each in paths)

    def has_choice(self, domain: str, path: Grant) -> bool:
        """Return whether several cells grant this path to the domain without `shared`."""
        cells = (
            covering(self.granted(domain, each), path) for each in self.by_cell(GRANTS, domain)
        )
        return sum(bool(found) and not any(each.shared for each in found) for found in cells) > 1

    def location_problem(self, cell_id: str, needed: NeededGrants) -> str:
        """Describe a host path of the workload whose data is on another cell, or return ""."""
        for path in needed.paths:
            cells = self.locations(needed.domain, path.subject)
            if cells and cell_id not in cells and not self._is_shared(cell_id, path, needed.domain):
                return f"the data of host path {path.subject} (it is on {', '.join(cells)})"
        return ""

    def local_paths(self, cell: Cell, needed: NeededGrants) -> list[Grant]:
        """Return the workload's paths whose data would exist only on this cell."""
        return [
            path
            for path in needed.paths
            if not is_listed(cell, path, needed.domain)
            and not self._is_shared(cell.cell_id, path, needed.domain)
        ]

    def is_tied(self, cell: Cell, needed: NeededGrants | None) -> bool:
        """Return whether the workload uses a host path whose data exists only on this cell."""
        return needed is not None and bool(self.local_paths(cell, needed))

    def _is_shared(self, cell_id: str, path: Grant, domain: str) -> bool:
        return any(each.shared for each in covering(self.granted(domain, cell_id), path))


def setting_key(key: str, domain: str = "", cell_id: str = "") -> str:
    """Return the database key of a setting.

    Without `cell_id`, the result is the common prefix of this setting's keys for all cells.
    """
    return f"{key}/{domain}/{cell_id}"


def set_command(
    key: str, domain: str, cell_ids: Iterable[str], values: Iterable[object], cli: str = "diegod"
) -> str:
    """Return the shell command that sets these values."""
    cells = (word for cell_id in cell_ids for word in ("--cell", cell_id))
    words = ["config", "set", key, "--domain", domain, *cells, *map(str, values)]
    return f"{cli} {shlex.join(words)}"
