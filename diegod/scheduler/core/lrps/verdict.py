"""Decides whether a rollout is done, is waiting for promotion, or has failed."""

from dataclasses import dataclass
from typing import TypeAlias

from diegod.internal.v1.command_pb2 import AwaitPromotion, FailRollout, FinishRollout
from diegod.models.lifecycle.dependencies import initial_dependencies
from diegod.models.lifecycle.instance_health import has_crashed
from diegod.models.lifecycle.listening import listening_problem
from diegod.models.lifecycle.restart import fails_update
from diegod.models.lifecycle.rollout_lifecycle import rollback_deadline
from diegod.models.lifecycle.standbys import are_all_standbys, is_standby
from diegod.models.timestamps import seconds
from diegod.scheduler.core.convergence.dependencies import instances_wait_for, met_at
from diegod.scheduler.core.lrps.process import ProcessInstances
from diegod.scheduler.core.lrps.rollout import is_canary_phase
from diegod.scheduler.core.steps import Steps, in_chunks
from diegod.status.images import fetching
from diegod.v1.record_pb2 import ActualLrp, Rollout


@dataclass(frozen=True)
class Failed:
    reason: str


@dataclass(frozen=True)
class Done:
    """Every instance has the current definition and has been healthy for long enough."""


@dataclass(frozen=True)
class CanariesHealthy:
    count: int


Verdict: TypeAlias = Failed | Done | CanariesHealthy | None


def verdict(process: ProcessInstances) -> Steps[Verdict]:
    """Return the outcome of the rollout, or None if it continues.

    A stopped LRP has no outcome, because it has no instances to evaluate.
    """
    desired, state = process.desired, process.desired.rollout.state
    if desired.stopped or desired.removing or state == Rollout.PAUSED:
        return None
    if failed := _failed_after_healthy(process):
        return failed
    if state == Rollout.DONE:
        return None
    if crashed := _crashed_too_often(process):
        return crashed
    if unhealthy := (yield from _fails_status_check(process)):
        return unhealthy
    if state != Rollout.ROLLING:
        return None
    yield from process.compute_tally()
    tally, healthy = process.tally, list[ActualLrp]()
    places = [slot.ordinary for slot in process.open_slots()]
    for chunk in in_chunks(places):
        yield
        new = (row for row in chunk if row and not process.is_old(row))
        healthy += (row for row in new if process.is_healthy(row))
    healthy += tally.healthy
    if len(healthy) == tally.count + len(places):
        if process.desired.update.allow_standbys and are_all_standbys(healthy):
            return _check_progress_deadline(process, healthy, lacks_ready=True)
        return Done()
    old_count = len(tally.old) + sum(1 for row in places if row and process.is_old(row))
    if old_count and is_canary_phase(process) and len(healthy) >= process.rules.canaries:
        return CanariesHealthy(len(healthy))
    return _check_progress_deadline(process, healthy)


def apply_verdict(process: ProcessInstances, found: Verdict) -> None:
    guid, revision = process.desired.process_guid, process.desired.provenance.revision
    match found:
        case Done():
            done = FinishRollout(process_guid=guid, row_revision=revision)
            process.planner.decide(process.key, done, "all instances of this version are healthy")
        case CanariesHealthy(count):
            wait = AwaitPromotion(process_guid=guid, row_revision=revision)
            healthy = "1 canary is healthy" if count == 1 else f"{count} canaries are healthy"
            process.planner.decide(process.key, wait, healthy)
        case Failed(reason):
            fail = FailRollout(
                process_guid=guid,
                row_revision=revision,
                reason=reason,
                serving_revision=_still_serving(process),
            )
            process.planner.decide_unless_held(process.key, [(fail, reason)])


def _still_serving(process: ProcessInstances) -> int:
    """Return the revision of an old definition that still serves, as the target of a rollback.

    This target is needed if the previous version was replaced before it became stable. Return 0 if
    some version is marked stable, or if no old instance is available.
    """
    if process.desired.rollout.stable_definition_revision:
        return 0
    old = (row for row in process.rows() if process.is_old(row) and process.is_available(row))
    return next((row.definition_revision for row in old), 0)


def _failed_after_healthy(process: ProcessInstances) -> Failed | None:
    """Return `Failed` if a new instance that had been healthy has crashed or fails its checks.

    One such instance fails the rollout, provided that a rollback is possible. This rule also
    applies for a while after the rollout has finished.
    """
    rollout = process.desired.rollout
    if rollout.rolled_back:
        return None
    until = rollback_deadline(process.desired)
    if rollout.state == Rollout.DONE and until is None:
        return None
    for slot in process.slots.values():
        row = slot.ordinary
        if row is None or process.is_old(row):
            continue
        has_failed = row.state == ActualLrp.CRASHED and row.HasField("failed_at")
        at = seconds(row.failed_at) if has_failed else process.planner.now
        if until is not None and at > until:
            continue
        if (has_failed and at >= seconds(rollout.began_at)) or row.unhealthy_reason:
            if not (rollout.way_back_revision or _still_serving(process)):
                return None
            why = row.unhealthy_reason or row.crash_reason
            return Failed(f"{row.process_guid}/{row.index} failed after it had been healthy: {why}")
    return None


def _crashed_too_often(process: ProcessInstances) -> Failed | None:
    """Return `Failed` if a new instance has crashed more often than the update policy allows.

    Without `max_crashes`, the limit is the crash policy's number of immediate restarts.
    """
    began_at = seconds(process.desired.rollout.began_at)
    for slot in process.slots.values():
        row = slot.ordinary
        if row is None or not has_crashed(row) or process.is_old(row):
            continue
        if fails_update(process.desired, row.crash_count) and seconds(row.since) >= began_at:
            name = f"{row.process_guid}/{row.index}"
            return Failed(f"{name} crashed {row.crash_count} times: {row.crash_reason}")
    return None


def _fails_status_check(process: ProcessInstances) -> Steps[Failed | None]:
    """Return `Failed` if a new instance fails its status check while an old instance passes it."""
    for chunk in in_chunks(process.rows()):
        yield
        for row in chunk:
            if row.health != ActualLrp.UNHEALTHY or process.is_old(row):
                continue
            if process.serves(row) and process.has_healthy_old:
                return Failed(f"{row.process_guid}/{row.index} is unhealthy: {row.health_reason}")
    return None


def _waits_for_files(process: ProcessInstances) -> bool:
    """Return whether a cell is still downloading the image or files of a new instance."""
    planner = process.planner
    for row in process.rows():
        cell = planner.snapshot.cells.get(row.cell_id or row.placed_cell_id)
        if cell is not None and fetching(cell, row) and not process.is_old(row):
            planner.is_due(process.key, planner.now + planner.limits.take_up_s)
            return True
    return False


def _check_progress_deadline(
    process: ProcessInstances, healthy: list[ActualLrp], *, lacks_ready: bool = False
) -> Failed | None:
    """Return `Failed` if no new instance became healthy within the progress deadline.

    The timer does not run while the LRP's first version waits for its dependencies, and it restarts
    when another brain takes over.
    """
    rollout, rules = process.desired.rollout, process.rules
    if instances_wait_for(process.snapshot, process.desired) or _waits_for_files(process):
        return None
    latest = max([seconds(row.since) + rules.min_healthy_s for row in healthy], default=0.0)
    ready_at = met_at(
        process.snapshot, initial_dependencies(process.desired), process.desired.domain
    )
    since = max(seconds(rollout.began_at), ready_at, latest, process.planner.active_since)
    since = max(since, process.planner.queued_until.get(process.key.guid, 0.0))
    if not process.planner.is_due(
        process.key, process.planner.deadline(since, rules.progress_deadline_s)
    ):
        return None
    unready = (row for row in process.rows() if row.unready_reason and not process.is_old(row))
    state = "ready" if lacks_ready else "healthy"
    reason = f"no instance became {state} within {rules.progress_deadline_s:g} s"
    for row in unready:
        if is_standby(row, process.desired) and not lacks_ready:
            continue
        name = f"{row.process_guid}/{row.index}"
        return Failed(f"{reason}: {name} is not ready: {row.unready_reason}")
    for row in filter(process.must_listen_first, process.rows()):
        name = f"{row.process_guid}/{row.index}"
        return Failed(f"{reason}: {name} is {listening_problem(row.listening)}")
    return Failed(reason)
