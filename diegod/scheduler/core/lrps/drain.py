"""Moves instances off a cell that is being drained (Diego: rep/evacuation).

The replacement runs before the old instance stops, for at most `max_in_flight` instances of an LRP
at a time. If an LRP's instances must stop before their replacements start, they stop one at a time,
each only while all others run. Standbys move before ready instances. Instances with data on the
cell do not move. At the drain deadline, all remaining instances are stopped.

A member of a replicated database stops as soon as the others have caught up, and never earlier.
"""

from diegod.models.databases.members import is_database_member
from diegod.models.definitions.volume_locations import is_tied
from diegod.models.lifecycle.standbys import is_ready_or_standby
from diegod.models.settings.needed_grants import needed_grants
from diegod.scheduler.core.lrps.evacuation import moving_count
from diegod.scheduler.core.lrps.process import ProcessInstances, Slot
from diegod.scheduler.core.steps import Steps, in_chunks
from diegod.v1.record_pb2 import ActualLrp


def drain_instances(process: ProcessInstances) -> Steps[None]:
    slots: list[Slot] = []
    for chunk in in_chunks(process.slots.values()):
        yield
        slots += (slot for slot in chunk if _has_to_move(process, slot))
    if not slots:
        return
    if process.desired.update.allow_standbys:
        slots.sort(key=_is_ready)
    moving = yield from moving_count(process)
    for chunk in in_chunks(slots):
        yield
        for slot in chunk:
            _drain_slot(process, slot, moving)


def _drain_slot(process: ProcessInstances, slot: Slot, moving: int) -> None:
    row = slot.ordinary
    assert row is not None
    why = f"cell {row.cell_id} is being drained"
    if _has_other_members(process, row):
        if not process.unserved_elsewhere(slot):
            process.end(row, why)
    elif row.state == ActualLrp.CLAIMED:
        process.end(row, why)
    elif process.is_past_deadline(row):
        process.end(row, f"the drain deadline of cell {row.cell_id} has passed")
    elif not process.rules.starts_first:
        if not is_ready_or_standby(row, process.desired) or not process.unserved_elsewhere(slot):
            process.end(row, why)
    elif (
        moving + process.new_evacuations < process.rules.max_in_flight
        and process.has_only_ordinary(slot)
    ):
        process.start_evacuation(slot, row, why)


def _has_other_members(process: ProcessInstances, row: ActualLrp) -> bool:
    return is_database_member(row) and process.desired.instances > 1


def _is_ready(slot: Slot) -> bool:
    return slot.ordinary is not None and slot.ordinary.routable


def _has_to_move(process: ProcessInstances, slot: Slot) -> bool:
    row = slot.ordinary
    if row is None or slot.returning is not None or row.stopping:
        return False
    if (cell := process.drained_cell(row)) is None:
        return False
    if row.needs.network_of and not process.is_past_deadline(row):
        return False  # its cell stops it when the owner of its network has moved
    is_kept = is_tied(process.snapshot.volumes, process.desired.needs)
    is_kept = is_kept or process.snapshot.settings.is_tied(cell, needed_grants(row.needs))
    if is_kept and not (_has_other_members(process, row) or process.is_past_deadline(row)):
        return False  # no other cell has its data
    if row.state == ActualLrp.CLAIMED:
        return not process.is_old(row)  # the rollout stops an outdated one anyway
    return row.state == ActualLrp.RUNNING
