"""Handles instances on missing cells. Such an instance is SUSPECT, and stays routable until its
replacement runs.

See steps 4 and 7 of Diego's convergence, and Diego's tables of suspect cells.
"""

from diegod.scheduler.core.lrps.actions import restore_step, retirement, suspicion
from diegod.scheduler.core.lrps.process import ProcessInstances, Slot
from diegod.v1.record_pb2 import ActualLrp


def replace_lost(process: ProcessInstances, slot: Slot) -> None:
    """Mark an instance on a missing cell as SUSPECT, and create its replacement.

    Retire the instance instead of marking it if it was going to stop anyway, if the instance that
    it replaced still exists, or if its cell was removed.
    """
    row = slot.ordinary
    if row is None or slot.returning or not process.is_lost(row):
        return
    lost = f"cell {row.cell_id} is missing"
    first = (
        retirement(row, lost) if _skips_suspect_state(process, slot, row) else suspicion(row, lost)
    )
    steps = [first]
    if process.may_create(slot):
        steps.append(process.creation(slot, lost))
    process.unless_held(row, *steps)


def settle_suspects(process: ProcessInstances, slot: Slot) -> None:
    """Retire each SUSPECT instance whose replacement runs, or whose cell will never return."""
    for row in slot.suspects:
        if row is not slot.returning and (why := suspect_stop_reason(process, row)):
            process.end(row, why)


def suspect_stop_reason(process: ProcessInstances, row: ActualLrp) -> str:
    """Return why a SUSPECT instance is retired now, or "" if it stays routable."""
    found = process.may_stop(row)
    return found.why if found.granted else ""


def restore_returning(process: ProcessInstances, slot: Slot) -> None:
    """Change the instance `slot.returning` back to ORDINARY.

    That instance is either SUSPECT and its cell returned before its replacement ran, or EVACUATING
    for a reason that no longer applies. The BBS allows the change only if the index has no other
    ORDINARY instance, so a replacement that is starting must first be stopped by its cell.
    """
    if slot.returning is None:
        return
    step = restore_step(slot.returning)
    if slot.ordinary is None:
        process.planner.decide(process.key, *step)
        process.mark_returned(slot)
    elif process.is_removable_now(slot.ordinary):
        end = retirement(slot.ordinary, f"not needed: {step[1]}")
        if process.unless_held(slot.ordinary, end, step):
            process.mark_returned(slot)
    else:
        process.end(slot.ordinary, f"not needed: {step[1]}")


def _skips_suspect_state(process: ProcessInstances, slot: Slot, row: ActualLrp) -> bool:
    if row.stopping or slot.suspects or row.cell_id not in process.snapshot.cells:
        return True
    if any(process.serves(each) for each in slot.evacuating):
        return True
    return process.rules.recreates and process.is_rolling and process.is_old(row)
