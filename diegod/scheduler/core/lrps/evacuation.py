"""Decides when to stop EVACUATING instances, which serve while their replacements start.

See Diego's rep/evacuation and step 2 of Diego's convergence. Diego also stops an evacuating
instance when its replacement has crashed. In diegod the evacuating instance keeps serving, because
the update may fail and a rollback then needs that instance.
"""

from diegod.scheduler.core.lrps.process import ProcessInstances, Slot
from diegod.scheduler.core.steps import Steps, in_chunks
from diegod.v1.record_pb2 import ActualLrp


def drop_evacuating_on_lost_cells(process: ProcessInstances, slot: Slot) -> None:
    for row in slot.evacuating:
        if process.is_lost(row):
            process.end(row, f"cell {row.cell_id} is missing")


def retire_replaced(process: ProcessInstances, slot: Slot) -> None:
    """Stop each evacuating instance that no longer has to wait for its replacement.

    The usual reason is that the replacement has been healthy for long enough.
    """
    for row in slot.evacuating:
        is_staying = row is slot.returning or process.is_lost(row)
        if not is_staying and (why := evacuation_stop_reason(process, slot, row)):
            process.end(row, why)


def evacuation_stop_reason(process: ProcessInstances, slot: Slot, row: ActualLrp) -> str:
    """Return why an evacuating instance stops now, or "" if it keeps serving."""
    found = process.may_stop(row, but=slot.ordinary if slot.returning else None)
    return found.why if found.granted else ""


def moving_count(process: ProcessInstances) -> Steps[int]:
    """Count the LRP's indexes at which an evacuating instance waits for a healthy replacement."""
    count = 0
    for chunk in in_chunks(process.slots.values()):
        yield
        count += sum(_is_moving(process, slot) for slot in chunk)
    return count


def _is_moving(process: ProcessInstances, slot: Slot) -> bool:
    return any(
        not row.stopping
        and not process.is_lost(row)
        and not evacuation_stop_reason(process, slot, row)
        for row in slot.evacuating
    )
