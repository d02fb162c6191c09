"""Groups an LRP's instances by place: by index, or by cell if the LRP is GLOBAL.

The LRP needs one instance at each place.
"""

from collections.abc import Collection

from diegod.scheduler.core.convergence.repairs import RepairPlanner
from diegod.scheduler.core.lrps.global_places import global_process
from diegod.scheduler.core.lrps.process import Place, ProcessInstances, Slot
from diegod.scheduler.core.snapshot import ClusterSnapshot
from diegod.scheduler.core.steps import Steps, in_chunks
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import ActualLrp, DesiredLrp, Rollout

#: The number of rows between two yields, if only a few fields of each are read.
_SCAN_CHUNK_SIZE = 1_000


def needs_no_repair(
    snapshot: ClusterSnapshot, desired: DesiredLrp, rows: Collection[ActualLrp]
) -> bool:
    """Return whether the LRP needs no repair. This is a fast check for the common case.

    Every index must have exactly one instance, which runs the current definition on a cell that is
    present and not being drained. No rollout may be in progress.
    """
    if len(rows) != desired.instances or desired.mode == LrpDefinition.GLOBAL:
        return False
    if desired.rollout.state == Rollout.ROLLING or desired.stopped or desired.removing:
        return False
    count, wanted, steady = desired.instances, desired.definition_revision, snapshot.steady
    running, ordinary = ActualLrp.RUNNING, ActualLrp.ORDINARY
    for row in rows:
        if row.finished and row.definition_revision == wanted and row.index < count:
            continue
        if row.state != running or row.presence != ordinary or row.stopping:
            return False
        if row.unhealthy_reason:
            return False
        if row.cell_id not in steady or row.definition_revision != wanted or row.index >= count:
            return False
    return True


def assign_places(
    planner: RepairPlanner, desired: DesiredLrp, rows: Collection[ActualLrp]
) -> Steps[ProcessInstances]:
    """Group the LRP's instances by index, or by cell if the LRP is GLOBAL.

    If the LRP is stopped or being removed, all of its instances are classified as `extra`.
    """
    if desired.stopped or desired.removing:
        return ProcessInstances(planner, desired, {}, {}, _by_index(rows))
    if desired.mode == LrpDefinition.GLOBAL:
        return (yield from global_process(planner, desired, rows))
    return (yield from _replicated(planner, desired, rows))


def _replicated(
    planner: RepairPlanner, desired: DesiredLrp, rows: Collection[ActualLrp]
) -> Steps[ProcessInstances]:
    count, steady = desired.instances, planner.snapshot.steady
    settled: dict[Place, ActualLrp] = {}
    unsettled: list[ActualLrp] = []
    extra: list[ActualLrp] = []
    running, ordinary = ActualLrp.RUNNING, ActualLrp.ORDINARY
    for chunk in in_chunks(rows, _SCAN_CHUNK_SIZE):
        yield
        for row in chunk:  # `is_settled` is inlined: there may be thousands of rows
            index = row.index
            if index >= count:
                extra.append(row)
            elif row.state != running or row.presence != ordinary or row.stopping:
                unsettled.append(row)
            elif row.cell_id in steady and not row.unhealthy_reason:
                settled[index] = row
            else:
                unsettled.append(row)
    yield
    slots: dict[Place, Slot] = {}
    for indexes in in_chunks(sorted({row.index for row in unsettled} | _missing(settled, count))):
        yield
        slots.update((index, Slot(index, ordinary=settled.get(index))) for index in indexes)
    for chunk in in_chunks(unsettled):
        yield
        for row in chunk:
            slots[row.index].add(row)
    yield
    return ProcessInstances(planner, desired, settled, slots, _by_index(extra))


def _missing(settled: dict[Place, ActualLrp], count: int) -> set[int]:
    if len(settled) == count:
        return set()
    return {index for index in range(count) if index not in settled}


def _by_index(rows: Collection[ActualLrp]) -> list[ActualLrp]:
    return sorted(rows, key=lambda row: (row.index, row.presence, row.instance_guid))
