"""`repair_process`: runs all convergence rules for one LRP.

The rules of Diego's convergence come first, in its order
(bbs/controllers/lrp_convergence_controller.go), then those that Diego leaves to its clients.

Each rule finds its own cases and ignores the others, so the order only affects which step comes
first. Expired domains, Diego's first step, need no pruning: freshness is computed from the time
(`models.cluster.domain_freshness`).
"""

from collections.abc import Callable

from diegod.scheduler.core.convergence.repairs import RepairPlanner
from diegod.scheduler.core.lrps.drain import move_away
from diegod.scheduler.core.lrps.evacuation import drop_evacuating_on_lost_cells, end_replaced
from diegod.scheduler.core.lrps.instance import (
    create_missing,
    end_unhealthy,
    restart_crashed,
    withdraw_placements,
)
from diegod.scheduler.core.lrps.places import is_at_rest, placed_out
from diegod.scheduler.core.lrps.process import ProcessInstances, Slot
from diegod.scheduler.core.lrps.rollout import begin_replacing, replace_what_serves_nobody
from diegod.scheduler.core.lrps.suspicion import replace_lost, settle_suspects, take_back
from diegod.scheduler.core.lrps.unwanted import end_unwanted, forget, retire_extra
from diegod.scheduler.core.lrps.verdict import Failed, apply_verdict, verdict
from diegod.scheduler.core.lrps.waiting_version import release_version
from diegod.scheduler.core.steps import Steps, in_portions


def repair_process(planner: RepairPlanner, process_guid: str) -> Steps[None]:
    snapshot = planner.snapshot
    desired = snapshot.desired.get(process_guid)
    rows = snapshot.rows_of(process_guid)
    if desired is None:
        yield from end_unwanted(planner, rows)
        return
    if release_version(planner, desired) or is_at_rest(snapshot, desired, rows):
        return
    yield
    process = yield from placed_out(planner, desired, rows)
    yield from process.look_at_all()
    yield from _at_each_place(drop_evacuating_on_lost_cells, process)
    yield from _at_each_place(withdraw_placements, process)
    yield from _at_each_place(replace_lost, process)
    yield from _at_each_place(create_missing, process)
    yield from retire_extra(process)
    yield from _at_each_place(settle_suspects, process)
    yield from _at_each_place(take_back, process)
    yield from _at_each_place(restart_crashed, process)
    yield from _at_each_place(end_unhealthy, process)
    yield from _at_each_place(end_replaced, process)
    yield from _at_each_place(replace_what_serves_nobody, process)
    found = yield from verdict(process)
    if not isinstance(found, Failed):  # after a failure, the next pass uses the fallback definition
        yield from move_away(process)
        yield from begin_replacing(process)
    apply_verdict(process, found)
    yield from forget(process)


def _at_each_place(
    rule: Callable[[ProcessInstances, Slot], None], process: ProcessInstances
) -> Steps[None]:
    for portion in in_portions(process.slots.values()):
        yield
        for slot in portion:
            rule(process, slot)
