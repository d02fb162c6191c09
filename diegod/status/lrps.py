"""Computes an LRP's status: from its removal, its stop, its rollout and its instance count."""

from dataclasses import replace

from diegod.models.lifecycle.rollout_lifecycle import rollback_deadline
from diegod.models.lifecycle.standbys import are_all_standbys, is_ready_or_standby
from diegod.status.facts import RecordStatus, StatusFacts, at_rest, in_next_pass
from diegod.status.policy import by_rollout, is_new_and_runs
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import ActualLrp, DesiredLrp, Rollout


def of_lrp(lrp: DesiredLrp, facts: StatusFacts, now: float) -> RecordStatus:
    if lrp.removing:
        return _ending(lrp, facts, "will be removed once its last instance has stopped", now)
    if lrp.stopped:
        return _stopped(lrp, facts, now)
    status = _of_current_version(lrp, facts, now)
    if not lrp.HasField("waiting"):
        return status
    waiting = (
        "a new version waits for its dependencies (to discard it: diegod lrp rollback "
        f"{lrp.process_guid})"
    )
    return replace(status, reason=f"{waiting}; {status.reason}")


def _of_current_version(lrp: DesiredLrp, facts: StatusFacts, now: float) -> RecordStatus:
    guid, rollout = lrp.process_guid, lrp.rollout
    if rollout.state == Rollout.CANARIES:
        return at_rest(f"the canaries are healthy. To continue: diegod lrp promote {guid}")
    if rollout.state == Rollout.PAUSED:
        why = f" ({rollout.reason})" if rollout.reason else ""
        if any(row.crash_count and not row.routable for row in facts.instances or ()):
            return at_rest(f"the rollout is paused{why}. To find the cause: diegod logs {guid}")
        return at_rest(f"the rollout is paused{why}. To continue: diegod lrp resume {guid}")
    if rollout.state == Rollout.ROLLING:
        return _rolling(lrp, facts, now)
    return _done(lrp, facts, now)


def _stopped(lrp: DesiredLrp, facts: StatusFacts, now: float) -> RecordStatus:
    if facts.instances:
        return _ending(lrp, facts, "stopping", now)
    return at_rest(f"stopped. To start it: diegod lrp start {lrp.process_guid}")


def _ending(lrp: DesiredLrp, facts: StatusFacts, reason: str, now: float) -> RecordStatus:
    left = len(facts.instances or ())
    count = f"; {left} {'instance remains' if left == 1 else 'instances remain'}" if left else ""
    return in_next_pass(facts, reason + count, now)


def _rolling(lrp: DesiredLrp, facts: StatusFacts, now: float) -> RecordStatus:
    rows = facts.instances or ()
    done = sum(is_new_and_runs(row, lrp) for row in rows)
    what = "rolling back to" if lrp.rollout.rolled_back else "rolling out"
    of = "" if lrp.mode == LrpDefinition.GLOBAL else f" of {lrp.instances}"
    reason = f"{what} version {lrp.version}: {done}{of} running"
    if lrp.rollout.rolled_back and lrp.rollout.reason:
        reason += f" ({lrp.rollout.reason})"
    return by_rollout(lrp, facts, reason, now)


def _done(lrp: DesiredLrp, facts: StatusFacts, now: float) -> RecordStatus:
    if lrp.mode != LrpDefinition.GLOBAL and facts.instances is not None:
        there = {row.index for row in facts.instances if row.presence == ActualLrp.ORDINARY}
        lacking = sum(index not in there for index in range(lrp.instances))
        if lacking:
            verb = "has" if lacking == 1 else "have"
            reason = f"{lacking} of {lrp.instances} instances {verb} not been created yet"
            return in_next_pass(facts, reason, now, held=True)
    if are_all_standbys(row for row in facts.instances or () if is_ready_or_standby(row, lrp)):
        return at_rest("no instance is ready: it has only standbys, so it receives no traffic")
    if not lrp.version:
        return at_rest("in the desired state")
    until = rollback_deadline(lrp)
    if until is not None and until > now:
        return at_rest(
            f"version {lrp.version} is rolled out, and will be rolled back if it fails", until
        )
    return at_rest(f"version {lrp.version} is rolled out")
