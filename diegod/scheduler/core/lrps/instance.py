"""Creates missing instances, withdraws stale placements, and restarts crashed instances.

These are steps 3, 5 and 8 of Diego's convergence.
"""

from diegod.models.lifecycle.instance_health import has_crashed
from diegod.models.lifecycle.restart import RestartAt, RestartNow, restart
from diegod.models.timestamps import seconds
from diegod.scheduler.core.convergence.placements import withdrawal_reason
from diegod.scheduler.core.convergence.repairs import Deadline
from diegod.scheduler.core.lrps.actions import restart_step, withdrawal
from diegod.scheduler.core.lrps.process import ProcessInstances, Slot, is_unhealthy
from diegod.v1.record_pb2 import ActualLrp


def withdraw_placements(process: ProcessInstances, slot: Slot) -> None:
    """Withdraw an instance's placement if its cell cannot claim it or did not claim it in time."""
    row = slot.ordinary
    if row is None or slot.returning or row.state != ActualLrp.UNCLAIMED:
        return
    if not row.placed_cell_id or process.is_old(row):
        return
    if why := withdrawal_reason(process.planner, process.key, row):
        process.planner.decide(process.key, *withdrawal(row, why))


def create_missing(process: ProcessInstances, slot: Slot) -> None:
    if slot.ordinary is not None or slot.returning or not process.may_create(slot):
        return
    if slot.suspects:
        process.unless_held(slot.suspects[0], process.creation(slot, "its cell is missing"))
    elif slot.evacuating:
        step = process.creation(slot, "it replaces an evacuating instance")
        process.unless_held(slot.evacuating[0], step)
    else:
        step = process.creation(slot, "it is desired but does not exist")
        process.planner.decide(process.key, *step)


def retire_unhealthy(process: ProcessInstances, slot: Slot) -> None:
    """Stop an unhealthy instance, and count the stop as a crash.

    Only a limited number of an LRP's instances stop at a time, because a shared dependency may be
    at fault, and then restarts do not help.
    """
    if is_unhealthy(slot) and slot.ordinary is not None and not process.is_lost(slot.ordinary):
        process.end(slot.ordinary, f"it is unhealthy: {slot.ordinary.unhealthy_reason}")


def restart_crashed(process: ProcessInstances, slot: Slot) -> None:
    policy, now = process.desired.crash_policy, process.planner.now
    row = slot.ordinary
    if row is None or slot.returning or not has_crashed(row) or process.is_old(row):
        return
    match restart(policy, row.crash_count, seconds(row.since), now):
        case RestartNow():
            process.planner.decide(process.key, *restart_step(row))
        case RestartAt(at):
            process.planner.deadlines.append(Deadline(at, process.key))
