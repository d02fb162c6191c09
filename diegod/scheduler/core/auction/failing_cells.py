"""Steers an instance that keeps crashing on one cell to other cells.

At first such a cell only ranks below equally good ones (`snapshot.InstancesByCell`). That does not
help if it is the emptiest cell, or the only one without a sibling, which is typical of a cell where
nothing starts. So later the instance gets a preference for any other cell, whatever the strategy.
"""

from diegod.models.limits import CONSTRAINTS_MAX, PREFERENCE_WEIGHT_MAX
from diegod.scheduler.core.snapshot import FAILING_FROM, ClusterSnapshot
from diegod.v1.record_pb2 import ActualLrp

#: Outweighs all preferences that a definition can have.
_WEIGHT = CONSTRAINTS_MAX * PREFERENCE_WEIGHT_MAX + 1


def keeps_failing(row: ActualLrp) -> bool:
    return row.crash_count > FAILING_FROM and bool(row.crashed_on_cell_ids)


def may_blame_cells(snapshot: ClusterSnapshot, process_guid: str) -> bool:
    """Return False if all instances crash: then the LRP is at fault, and should stay spread."""
    rows = snapshot.rows_of(process_guid)
    is_well = (row.state == ActualLrp.RUNNING and row.crash_count < FAILING_FROM for row in rows)
    return len(rows) == 1 or any(is_well)


def avoidance_preferences(row: ActualLrp) -> tuple[tuple[str, int], ...]:
    """Return preferences against the cells that the instance crashed on.

    A later crash weighs more, so once all cells have been tried, they are retried in turn.
    """
    places = {cell_id: place for place, cell_id in enumerate(row.crashed_on_cell_ids, 1)}
    return tuple((f"cell != {cell_id}", place * _WEIGHT) for cell_id, place in places.items())
