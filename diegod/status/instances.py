"""Computes an instance's status: from its presence, then whether it is desired, then its state."""

from collections.abc import Sequence
from dataclasses import replace

from diegod.models.databases.members import is_database_member
from diegod.models.lifecycle.instance_health import EXITED, health_label
from diegod.models.lifecycle.listening import listening_problem
from diegod.models.lifecycle.restart import NeverAgain, RestartAt, backoff_s, restart
from diegod.models.lifecycle.retirement import may_stop
from diegod.models.lifecycle.standbys import is_standby
from diegod.models.timestamps import NS_PER_S, seconds
from diegod.models.validation.defaults import DEFAULT_DRAIN_TIMEOUT_MS
from diegod.status.facts import (
    RecordStatus,
    StatusFacts,
    at_rest,
    by_brain,
    has_place,
    in_next_pass,
    moving,
)
from diegod.status.images import fetching
from diegod.status.policy import by_rollout
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import ActualLrp, Rollout

_WAITS_FOR_A_PERSON = (Rollout.PAUSED, Rollout.CANARIES)


def of_instance(row: ActualLrp, facts: StatusFacts, now: float) -> RecordStatus:
    if row.stopping:
        return _stopping(row, facts, now)
    if row.presence == ActualLrp.SUSPECT:
        return _suspect(row, facts, now)
    if unwanted := _unwanted(row, facts, now):
        return unwanted
    if row.presence == ActualLrp.EVACUATING:
        return _evacuating(row, facts, now)
    if row.state in (ActualLrp.CLAIMED, ActualLrp.RUNNING) and not facts.is_present(row.cell_id):
        reason = f"its cell {row.cell_id} is missing; will be marked SUSPECT"
        return in_next_pass(facts, reason, now, held=True)
    if outdated := _outdated(row, facts, now):
        return outdated
    return _in_its_state(row, facts, now)


def _stopping(row: ActualLrp, facts: StatusFacts, now: float) -> RecordStatus:
    if not facts.is_present(row.cell_id):
        reason = f"stopping, but its cell {row.cell_id} is missing; its record will be removed"
        return in_next_pass(facts, reason, now, held=True)
    may_wait = row.may_finish_requests or row.pauses_requests
    drain_s = DEFAULT_DRAIN_TIMEOUT_MS / 1000 if may_wait else 0.0
    return moving(f"stopping on {row.cell_id}", now + drain_s + facts.stop_timeout_s)


def _unwanted(row: ActualLrp, facts: StatusFacts, now: float) -> RecordStatus | None:
    """Return the status of an instance that is not desired, or None if it is desired."""
    lrp = facts.lrp
    if lrp is None:
        return _not_desired(row, facts, now, "no LRP is defined for it")
    if lrp.removing or lrp.stopped:
        reason = "its LRP is being removed" if lrp.removing else "its LRP is stopped"
        return in_next_pass(facts, f"{reason}; will be stopped", now)
    if lrp.mode != LrpDefinition.GLOBAL and row.index >= lrp.instances:
        reason = f"only {lrp.instances} instances are desired"
        if row.adopted_revision > lrp.scaled_revision:
            return _not_desired(row, facts, now, reason)
        return in_next_pass(facts, f"{reason}; will be stopped", now)
    return None


def _not_desired(row: ActualLrp, facts: StatusFacts, now: float, why: str) -> RecordStatus:
    if facts.domain_fresh:
        return in_next_pass(facts, f"{why}; will be stopped", now)
    return at_rest(
        f'{why}; kept until domain "{row.domain}" is marked fresh with diegod domain set'
    )


def _outdated(row: ActualLrp, facts: StatusFacts, now: float) -> RecordStatus | None:
    """Return the status of an instance of an older definition, which a rollout will replace."""
    lrp = facts.lrp
    if lrp is None or row.definition_revision == lrp.definition_revision:
        return None
    state = lrp.rollout.state
    if state in _WAITS_FOR_A_PERSON:
        going_on = "promoted" if state == Rollout.CANARIES else "resumed"
        if row.state == ActualLrp.RUNNING:
            return at_rest(f"older version; will be replaced when the rollout is {going_on}")
        return None
    if row.state != ActualLrp.RUNNING or state == Rollout.DONE:
        return in_next_pass(facts, "older version; will be replaced", now)
    reason = f"older version; queued for replacement by version {lrp.version}"
    return by_rollout(lrp, facts, reason, now, held=True)


def _suspect(row: ActualLrp, facts: StatusFacts, now: float) -> RecordStatus:
    if facts.is_present(row.cell_id):
        return in_next_pass(
            facts,
            f"{row.cell_id} is back; either this instance or its replacement will be kept",
            now,
        )
    lrp = facts.lrp
    if lrp is None or lrp.removing or lrp.stopped:
        return _unwanted(row, facts, now) or in_next_pass(facts, "will be stopped", now)
    if lrp.mode == LrpDefinition.GLOBAL:
        return at_rest(
            f"{row.cell_id} is missing; waiting for it to return or be removed with diegod cell rm"
        )
    reason = f"{row.cell_id} is missing; kept until its replacement is running"
    return _until_replaced(row, facts, reason, now)


def _evacuating(row: ActualLrp, facts: StatusFacts, now: float) -> RecordStatus:
    if row.cell_id and not facts.is_present(row.cell_id):
        reason = (
            f"being replaced, but its cell {row.cell_id} is missing; its record will be removed"
        )
        return in_next_pass(facts, reason, now, held=True)
    status = _until_replaced(row, facts, "serving until its replacement is healthy", now)
    limit = facts.drain_deadline(row.cell_id)
    if limit is None:
        return status
    reason = f"{status.reason}; {row.cell_id} is draining"
    known = [at for at in (limit, status.deadline) if at is not None]
    return moving(reason, min(known))


def _until_replaced(row: ActualLrp, facts: StatusFacts, reason: str, now: float) -> RecordStatus:
    """Return a status that depends on the progress of the instance's replacement."""
    beside = [other for other in facts.instances or () if other.index == row.index]
    now_ns = int(now * NS_PER_S)
    found = may_stop(row, facts.lrp, beside, facts.cells.get, now_ns)
    if found.granted:
        return in_next_pass(
            facts, f"will be stopped: {found.why}" if found.why else reason, now, held=True
        )
    other = _replacement(row, facts.instances or ())
    if other is None:
        return in_next_pass(facts, f"{reason}. Replacement: not created yet", now, held=True)
    if found.at_ns and other.state == ActualLrp.RUNNING:
        return by_brain(facts, reason, found.at_ns / NS_PER_S, now, held=True)
    theirs = of_instance(other, facts, now)
    return replace(theirs, reason=f"{reason}. Replacement: {theirs.reason}")


def _replacement(row: ActualLrp, instances: Sequence[ActualLrp]) -> ActualLrp | None:
    return next(
        (
            other
            for other in instances
            if other.index == row.index
            and other.presence == ActualLrp.ORDINARY
            and other.instance_guid != row.instance_guid
        ),
        None,
    )


def _in_its_state(row: ActualLrp, facts: StatusFacts, now: float) -> RecordStatus:
    if row.state == ActualLrp.UNCLAIMED:
        return _unclaimed(row, facts, now)
    if row.state == ActualLrp.CLAIMED:
        return _claimed(row, facts)
    if row.finished:
        return at_rest(f"{EXITED}. To run it again: diegod lrp start {row.process_guid}")
    if row.state == ActualLrp.CRASHED:
        return _crashed(row, facts, now)
    if row.unhealthy_reason:
        reason = f"running on {row.cell_id}, unhealthy: {row.unhealthy_reason}"
        return in_next_pass(
            facts, f"{reason}; will be restarted once the LRP can spare an instance", now
        )
    return _running(row, facts)


def _unclaimed(row: ActualLrp, facts: StatusFacts, now: float) -> RecordStatus:
    if row.placed_cell_id:
        return has_place(facts, row, now)
    replaces_suspect = any(
        other.index == row.index and other.presence == ActualLrp.SUSPECT
        for other in facts.instances or ()
    )
    reason = row.placement_error or "waiting to be placed"
    return in_next_pass(facts, reason, now, held=replaces_suspect)


def _claimed(row: ActualLrp, facts: StatusFacts) -> RecordStatus:
    """Return a claimed instance's status. Its start timeout begins after the image pull."""
    if pull := fetching(facts.cells.get(row.cell_id), row):
        return at_rest(f"starting on {row.cell_id}, which {pull}")
    reason = f"starting on {row.cell_id}"
    if row.unready_reason:
        reason += f" ({row.unready_reason})"
    if not facts.start_timeout_s:
        return at_rest(f"{reason}, with no start timeout")
    return moving(reason, seconds(row.since) + facts.start_timeout_s)


def _running(row: ActualLrp, facts: StatusFacts) -> RecordStatus:
    limit = facts.drain_deadline(row.cell_id)
    if limit is not None and is_database_member(row):
        then = "so it stops when the other members have caught up"
        return at_rest(f"running; {row.cell_id} is draining, {then}")
    if limit is not None:
        then = "so it will be moved"
        if row.needs.volumes or row.needs.host_folders:
            then = "so it will be moved, or stopped if its data exists only there"
        return moving(f"running; {row.cell_id} is draining, {then}", limit)
    if row.routable:
        health = f", {health_label(row)}" if row.health else ""
        why = f": {row.health_reason}" if row.health_reason else ""
        problem = listening_problem(row.listening)
        return at_rest(f"running on {row.cell_id}{health}{why}{problem and f', but {problem}'}")
    why = f": {row.unready_reason}" if row.unready_reason else ""
    role = " as a standby" if facts.lrp is not None and is_standby(row, facts.lrp) else ""
    return at_rest(f"running on {row.cell_id}{role}, not routable{why}")


def _crashed(row: ActualLrp, facts: StatusFacts, now: float) -> RecordStatus:
    assert facts.lrp is not None, "without an LRP it is unwanted"
    policy, at = facts.lrp.crash_policy, seconds(row.since)
    crashes = f"{row.crash_count} {'crash' if row.crash_count == 1 else 'crashes'}"
    why = f" ({row.crash_reason})" if row.crash_reason else ""
    match restart(policy, row.crash_count, at, now):
        case NeverAgain():
            again = f"diegod lrp retire {row.process_guid}/{row.index}"  # the others keep running
            return at_rest(f"gave up after {crashes}{why}. To try again: {again}")
        case RestartAt(due):
            return by_brain(facts, f"will be restarted after {crashes}{why}", due, now)
    due = at + backoff_s(policy, row.crash_count)
    return by_brain(facts, f"will be restarted after {crashes}{why}", due, now)
