"""Handles instances on missing cells, which are SUSPECT and routable until a replacement runs.

See steps 4 and 7 of Diego's convergence, and its tables of suspect cells.
"""

from diegod.scheduler.core.lrps.actions import restore_step, retirement, suspicion
from diegod.scheduler.core.lrps.process import ProcessInstances, Slot
from diegod.v1.record_pb2 import ActualLrp


def replace_lost(process: ProcessInstances, slot: Slot) -> None:
    """Mark an instance on a missing cell as SUSPECT, and create its replacement.

    Retire it instead if it was going to stop, its predecessor still exists, or its cell was
    removed.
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
    """Retire the suspects whose replacements run, or whose cells will never return."""
    for row in slot.suspects:
        if row is not slot.returning and (why := suspect_stop_reason(process, row)):
            process.end(row, why)


def suspect_stop_reason(process: ProcessInstances, row: ActualLrp) -> str:
    """Return why a suspect is retired now, or "" if it stays routable."""
    found = process.may_stop(row)
    return found.why if found.granted else ""


def restore_returning(process: ProcessInstances, slot: Slot) -> None:
    """Make the slot's returning instance the ordinary one again.

    It is either a suspect whose cell returned before its replacement ran, or an instance whose
    evacuation is no longer needed. The BBS allows this only if no other ordinary instance is left,
    so a replacement that is starting must first be stopped by its cell.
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
