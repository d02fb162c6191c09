"""Converts each record to a card: the few plain values that the page shows in its lists. Pure.

Times are seconds since 1970, because the page computes ages. A card omits values that the browser
can derive from other cards.
"""

from collections.abc import Collection, Mapping
from typing import Any

from diegod.dashboard.crashes import crash_groups
from diegod.models.databases.names import PREFIX, TRIAL_PREFIX
from diegod.models.databases.servers import is_server
from diegod.models.git.branches import POLLER
from diegod.models.lifecycle.canaries import is_canary
from diegod.models.lifecycle.crash_loops import crashes_of
from diegod.models.lifecycle.instance_counts import instance_counts
from diegod.models.lifecycle.instance_health import EXITED, health_label
from diegod.models.network.services import ZONE, names
from diegod.models.network.traffic_split import canary_share
from diegod.models.network.workload_names import guid_of, name_of
from diegod.models.schedules.slots import next_slot
from diegod.models.timestamps import seconds
from diegod.status.problems.ingress import SITE_FAILING
from diegod.status.problems.workloads import CRASH_LOOP
from diegod.status.services import ServiceState, service_state, why_unreachable
from diegod.status.workload_texts import instance_ref, port_mappings, task_result
from diegod.v1.problem_pb2 import ClusterProblem
from diegod.v1.record_pb2 import (
    ActualLrp,
    Cell,
    DesiredLrp,
    Task,
    TaskSchedule,
)
from diegod.views.picture import cell_note, look, whereabouts
from diegod.views.records import instance_note, lrp_note, other_states, running_of
from diegod.views.schedules import outcome_now, when_text

Card = Mapping[str, Any]
PROBLEM_STATES = {CRASH_LOOP: ServiceState.CRASHING, SITE_FAILING: ServiceState.FAILING}


def cell_card(cell: Cell) -> Card:
    return {
        "name": cell.cell_id,
        "zone": cell.zone,
        "state": Cell.State.Name(cell.state),
        "note": cell_note(cell),
        "note_if_empty": cell_note(cell, is_empty=True),
        "why": cell.unhealthy_reason,
        "memory_mb": cell.capacity.memory_mb,
        "containers": cell.capacity.containers,
        "backend": cell.backend,
        "since": seconds(cell.since),
    }


def instance_card(row: ActualLrp, color: int, lrp: DesiredLrp | None) -> Card:
    return {
        "name": instance_ref(row),
        "lrp": row.process_guid,
        "index": row.index,
        "color": color,
        "look": "unreachable" if lrp is not None and why_unreachable(lrp, [row]) else look(row),
        "canary": lrp is not None and is_canary(lrp, row),
        "cell": whereabouts(row),
        "memory_mb": row.needs.resources.memory_mb,
        "ports": port_mappings(row),
        "since": seconds(row.since),
        "crashes": crashes_of(row),
        "routable": row.routable,
        "note": _instance_note(row),
    }


def _instance_note(row: ActualLrp) -> str:
    if row.finished:
        return EXITED
    why = instance_note(row) or row.unhealthy_reason or row.unready_reason
    return ": ".join(filter(None, (health_label(row), why)))


def lrp_card(
    row: DesiredLrp,
    instances: Collection[ActualLrp],
    color: int,
    problem: ClusterProblem | None = None,
) -> Card:
    """Return an LRP's card.

    Instances are counted here, because watched rows have no counts. A `problem` shows a failure
    that the instances' present states do not.
    """
    counted = DesiredLrp()
    counted.CopyFrom(row)
    counted.counts.CopyFrom(instance_counts(instances))
    state = service_state(row, instances)
    cause = why_unreachable(row, instances) or _first_note(instances)
    if problem and not state.is_failure and state is not ServiceState.STOPPED:
        state, cause = PROBLEM_STATES[problem.kind], problem.cause
    return {
        "name": row.process_guid,
        "label": _label(row),
        "domain": row.domain,
        "color": color,
        "running": running_of(counted),
        "others": other_states(counted),
        "note": lrp_note(row),
        "state": state,
        "is_failing": state.is_failure,
        "cause": cause,
        "app": row.app,
        "owner": _owner(row),
        "deployed": seconds(row.rollout.began_at) or seconds(row.created_at),
        "canaries": _canaries(row, instances),
        "crashes": crash_groups(instances),
        "version": row.version,
        "address": _address(row),
        "created": seconds(row.created_at),
    }


def _owner(row: DesiredLrp) -> str:
    """Return what manages the LRP, or "" if its user does."""
    if name_of(row) == POLLER:
        return "diegod"
    return "app" if row.app else "database" if is_server(row, name_of(row)) else ""


def _first_note(instances: Collection[ActualLrp]) -> str:
    return next(filter(None, map(instance_note, sorted(instances, key=lambda row: row.index))), "")


def _label(row: DesiredLrp | Task) -> str:
    return f"{row.name} ({guid_of(row)})" if row.name else guid_of(row)


def _address(row: DesiredLrp) -> str:
    """Return the shortest DNS name by which containers reach the LRP."""
    known_as = names(name_of(row), row.domain) if row.virtual_address else []
    return f"{min(known_as, key=len)}.{ZONE}" if known_as else ""


def _canaries(row: DesiredLrp, instances: Collection[ActualLrp]) -> Card | None:
    count = sum(is_canary(row, each) for each in instances)
    share = canary_share(row, instances)
    return {"count": count, "share": round(share)} if count and share is not None else None


def task_outcome(task: Task) -> str:
    """Return pending, running, succeeded, cancelled or failed."""
    if task.state not in (Task.COMPLETED, Task.RESOLVING):
        return Task.State.Name(task.state).lower()
    if task.failure == Task.CANCELLED:
        return "cancelled"
    return "failed" if task.failed else "succeeded"


def task_card(task: Task) -> Card:
    outcome = task_outcome(task)
    return {
        "name": task.task_guid,
        "label": _label(task),
        "domain": task.domain,
        "state": Task.State.Name(task.state),
        "outcome": outcome,
        "failed": outcome == "failed",
        "cell": task.cell_id or task.placed_cell_id,
        "memory_mb": task.needs.resources.memory_mb,
        "created": seconds(task.created_at),
        "ended": seconds(task.completed_at),
        "result": task.failure_reason if outcome == "cancelled" else task_result(task),
        "schedule": task.schedule_name,
        "is_dispatched": bool(task.schedule_name) and not task.HasField("slot"),
    }


def schedule_card(schedule: TaskSchedule, now: float) -> Card:
    slot = None if schedule.paused else next_slot(schedule)
    return {
        "name": schedule.name,
        "domain": schedule.domain,
        "is_helper": schedule.name.startswith(TRIAL_PREFIX + PREFIX),
        "when": when_text(schedule),
        "paused": schedule.paused,
        "next": slot or 0,
        "last": seconds(schedule.last_slot) if schedule.fired else 0,
        "task": schedule.last_task_guid,
        "outcome": outcome_now(schedule, now),
        "failed": schedule.last_outcome == TaskSchedule.FAILED,
        "note": schedule.last_failure or schedule.last_skip_reason,
        "missed": schedule.missed,
        "skipped": schedule.skipped,
    }
