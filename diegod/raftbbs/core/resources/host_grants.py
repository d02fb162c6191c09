"""Checks a placement against grants and path locations, and records the locations of new paths.

The brain checks the same, but its view can be out of date.
"""

from itertools import chain

from diegod.models import limits
from diegod.models.errors import Reason
from diegod.models.settings.keys import GRANTS, PATH_LOCATIONS, size_of
from diegod.models.settings.needed_grants import NeededGrants, covering, needed_grants
from diegod.models.settings.table import SettingsTable, setting_key
from diegod.raftbbs.core.decision import Changed, Decision, Refused, RowChange, changed
from diegod.raftbbs.core.resources.settings import stored_row, with_values
from diegod.raftbbs.core.view import View
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import ActualLrp, Cell, Setting, Task


def placed_if_granted(view: View, row: Task | ActualLrp) -> Decision:
    """Return the decision for a row whose `placed_cell_id` has just been set."""
    needed = needed_grants(row.needs)
    if needed is None:
        return changed(row)
    cell = view.cell(row.placed_cell_id) or Cell()
    table = SettingsTable(
        chain(
            [stored_row(view, GRANTS, needed.domain, cell.cell_id)],
            view.scan(Setting, setting_key(PATH_LOCATIONS, needed.domain)),
        )
    )
    if why := table.grant_denial(cell, needed):
        return Refused(Reason.RESOURCE_CONFLICT, f"cell {cell.cell_id} {why}")
    if not row.needs.cell_id and (what := table.location_problem(cell.cell_id, needed)):
        return Refused(Reason.RESOURCE_CONFLICT, f"cell {cell.cell_id} does not have {what}")
    located = [] if _is_global(view, row) else _new_locations(view, table, cell, needed)
    return Changed((*located, *changed(row).changes))


def _is_global(view: View, row: Task | ActualLrp) -> bool:
    desired = view.desired_lrp(row.process_guid) if isinstance(row, ActualLrp) else None
    return desired is not None and desired.mode == LrpDefinition.GLOBAL


def _new_locations(
    view: View, table: SettingsTable, cell: Cell, needed: NeededGrants
) -> list[RowChange]:
    row = stored_row(view, PATH_LOCATIONS, needed.domain, cell.cell_id)
    paths = []
    for path in table.local_paths(cell, needed):
        cells = table.locations(needed.domain, path.subject)
        if not cells or (
            cell.cell_id in cells and not table.is_located(needed.domain, path.subject)
        ):
            paths.append(path)
    new = [path.subject for path in paths]
    if size_of([*row.values, *new]) > limits.SETTING_BYTES_MAX:
        # Tasks can use any number of paths. The granted trees are few, and contain all of them.
        granted = table.granted(needed.domain, cell.cell_id)
        new = [covering(granted, path)[0].subject for path in paths]
    return [*with_values(row, [*row.values, *new])]
