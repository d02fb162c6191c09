"""Determines where a GLOBAL LRP has instances: one on each eligible cell.

An instance stays on a cordoned or unhealthy cell, but is not recreated there. An instance on a
missing cell becomes SUSPECT and waits for that cell, and is not replaced on another cell. An
instance is removed when its cell is drained or removed, or is no longer eligible.
"""

from collections.abc import Collection, Iterator

from diegod.scheduler.core.auction.eligibility import eligible_cells
from diegod.scheduler.core.convergence.repairs import RepairPlanner
from diegod.scheduler.core.lrps.process import (
    Place,
    ProcessInstances,
    Slot,
    accepts_workloads,
    is_settled,
)
from diegod.scheduler.core.snapshot import ClusterSnapshot
from diegod.scheduler.core.steps import Steps, in_chunks
from diegod.v1.record_pb2 import ActualLrp, Cell, DesiredLrp


def global_process(
    planner: RepairPlanner, desired: DesiredLrp, rows: Collection[ActualLrp]
) -> Steps[ProcessInstances]:
    snapshot = planner.snapshot
    eligible = dict.fromkeys(eligible_cells(snapshot, desired.needs, is_global=True))
    yield
    home: dict[str, list[ActualLrp]] = {}
    extra: list[ActualLrp] = []
    for chunk in in_chunks(sorted(rows, key=_best_first)):
        yield
        for row in chunk:
            cell_id = _home_of(row)
            is_eligible = cell_id in eligible
            may_stay = cell_id in snapshot.steady if is_eligible else _is_awaited(snapshot, cell_id)
            # keep it, or it would rerun after a drain
            if row.finished and cell_id in snapshot.cells:
                may_stay = may_stay or row.definition_revision == desired.definition_revision
            is_second = row.presence == ActualLrp.ORDINARY and _has_ordinary(home.get(cell_id, []))
            if may_stay and not is_second:
                home.setdefault(cell_id, []).append(row)
            else:
                extra.append(row)
    yield
    settled, slots = _classify(snapshot, home)
    yield
    _add_missing(snapshot, eligible, settled, slots, _free_indexes(rows))
    return ProcessInstances(planner, desired, settled, slots, extra)


def _classify(
    snapshot: ClusterSnapshot, home: dict[str, list[ActualLrp]]
) -> tuple[dict[Place, ActualLrp], dict[Place, Slot]]:
    settled: dict[Place, ActualLrp] = {}
    slots: dict[Place, Slot] = {}
    for cell_id, rows in sorted(home.items()):
        first = rows[0]
        if is_settled(first) and cell_id in snapshot.steady:
            settled[cell_id] = first
            if len(rows) == 1:
                continue
        slots[cell_id] = Slot(first.index, cell_id)
        for row in rows:
            slots[cell_id].add(row)
    return settled, slots


def _add_missing(
    snapshot: ClusterSnapshot,
    eligible: dict[str, None],
    settled: dict[Place, ActualLrp],
    slots: dict[Place, Slot],
    indexes: Iterator[int],
) -> None:
    for cell_id in eligible:
        if cell_id in settled or cell_id in slots or not accepts_workloads(snapshot, cell_id):
            continue
        slots[cell_id] = Slot(next(indexes), cell_id)


def _is_awaited(snapshot: ClusterSnapshot, cell_id: str) -> bool:
    """Return whether the cell is missing and will be used again when it returns."""
    cell = snapshot.cells.get(cell_id)
    return cell is not None and cell.state != Cell.PRESENT and not cell.HasField("drain")


def _home_of(row: ActualLrp) -> str:
    return row.needs.cell_id or row.cell_id or row.placed_cell_id or row.last_cell_id


def _has_ordinary(rows: list[ActualLrp]) -> bool:
    return any(row.presence == ActualLrp.ORDINARY for row in rows)


def _best_first(row: ActualLrp) -> tuple[bool, bool, int, str]:
    ordinary = row.presence == ActualLrp.ORDINARY
    return not ordinary, not is_settled(row), row.index, row.instance_guid


def _free_indexes(rows: Collection[ActualLrp]) -> Iterator[int]:
    """Yield the unused indexes in ascending order."""
    taken = {row.index for row in rows}
    index = 0
    while True:
        if index not in taken:
            yield index
        index += 1
