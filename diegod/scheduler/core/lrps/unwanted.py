"""Stops instances that are not desired (step 6 of Diego's convergence).

Such an instance has no LRP, exceeds the desired count, or belongs to a stopped or removed LRP. If a
user requested the stop, the instance is stopped in any domain. Otherwise it is stopped only while
its domain is fresh, which means that the domain's list of LRPs is declared complete. While many
cells are missing, only the stops of instances on missing cells are delayed.
"""

from collections.abc import Collection

from diegod.internal.v1.command_pb2 import ForgetLrp
from diegod.models.cluster.domain_freshness import is_fresh, waits_for_freshness
from diegod.models.timestamps import NS_PER_S
from diegod.scheduler.core.convergence.repairs import RepairPlanner
from diegod.scheduler.core.decision import process_key
from diegod.scheduler.core.lrps.actions import retirement
from diegod.scheduler.core.lrps.process import ProcessInstances, is_on_cell
from diegod.scheduler.core.steps import Steps, in_chunks
from diegod.v1.record_pb2 import ActualLrp


def retire_unwanted(planner: RepairPlanner, rows: Collection[ActualLrp]) -> Steps[None]:
    """Stop the instances of an LRP that does not exist, if their domain is fresh."""
    in_order = sorted(rows, key=lambda row: (row.index, row.presence, row.instance_guid))
    for chunk in in_chunks(in_order):
        yield
        for row in chunk:
            if _is_domain_fresh(planner, row):
                _end(planner, row, "its LRP no longer exists")


def retire_extra(process: ProcessInstances) -> Steps[None]:
    planner, desired = process.planner, process.desired
    for chunk in in_chunks(process.extra):
        yield
        for row in chunk:
            if not waits_for_freshness(row, desired) or _is_domain_fresh(planner, row):
                _end(planner, row, _why_extra(process))


def forget_removed_lrp(process: ProcessInstances) -> Steps[None]:
    """Delete the record of an LRP that is being removed, together with its last instance."""
    desired = process.desired
    if not desired.removing:
        return
    for chunk in in_chunks(process.extra):
        yield
        if any(not _is_ended_now(process, row) for row in chunk):
            return
    action = ForgetLrp(process_guid=desired.process_guid, row_revision=desired.provenance.revision)
    process.planner.decide(process.key, action, "it was removed, and has no instances left")


def _why_extra(process: ProcessInstances) -> str:
    desired = process.desired
    if desired.removing:
        return "its LRP is being removed"
    if desired.stopped:
        return "its LRP is stopped"
    if process.is_global:
        return "its cell is not eligible to run it, or is being drained"
    return f"only {desired.instances} instances are desired"


def _is_domain_fresh(planner: RepairPlanner, row: ActualLrp) -> bool:
    return is_fresh(
        row.domain, planner.snapshot.domains.get(row.domain), int(planner.now * NS_PER_S)
    )


def _is_ended_now(process: ProcessInstances, row: ActualLrp) -> bool:
    """Return whether this convergence pass deletes the instance's record."""
    is_kept = waits_for_freshness(row, process.desired)
    if is_kept and not _is_domain_fresh(process.planner, row):
        return False
    return process.is_removable_now(row) and not _is_held(process.planner, row)


def _is_lost(planner: RepairPlanner, row: ActualLrp) -> bool:
    return is_on_cell(row) and not planner.snapshot.is_present(row.cell_id)


def _is_held(planner: RepairPlanner, row: ActualLrp) -> bool:
    if planner.mass_loss is None or not _is_lost(planner, row):
        return False
    return not planner.snapshot.is_given_up(row.cell_id)


def _end(planner: RepairPlanner, row: ActualLrp, reason: str) -> None:
    step = retirement(row, reason)
    if _is_lost(planner, row):
        planner.decide_unless_held(process_key(row.process_guid), [step], row.cell_id)
    elif not row.stopping:
        planner.decide(process_key(row.process_guid), *step)
