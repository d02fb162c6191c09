"""Rules for LRP commands that need no new definition: stop, start, restart, pause and roll back.

A restart and a rollback each create a version. A rollback reuses the definition of its target
version, so instances that still run that definition stay. A restart uses a copy, so all instances
are replaced. Does not belong here: the progress of a rollout (`rollouts`).
"""

from collections.abc import Callable
from typing import NamedTuple

from diegod.internal.v1 import command_pb2 as c
from diegod.models.databases.members import change_problem
from diegod.models.errors import Reason
from diegod.models.lifecycle import rollback_targets, rollout_lifecycle
from diegod.models.lifecycle.canaries import revision_with_share
from diegod.models.replication.mounts import combination_problem
from diegod.models.timestamps import set_stamp, stamp
from diegod.models.validation.defaults import value_of
from diegod.raftbbs.core.apps.records import find_app
from diegod.raftbbs.core.apps.schedules import pause_changes
from diegod.raftbbs.core.decision import Changed, Decision, Refused, RowChange, Unchanged, changed
from diegod.raftbbs.core.formats import FORMAT_8
from diegod.raftbbs.core.guards import not_found
from diegod.raftbbs.core.lrps import routes, versions, waiting
from diegod.raftbbs.core.lrps.desired import being_removed, unexpected
from diegod.raftbbs.core.resources.owners import restrict_rollback
from diegod.raftbbs.core.view import CommandContext, View
from diegod.v1.lrp_pb2 import ControlLrpRequest
from diegod.v1.record_pb2 import Change, DesiredLrp, LrpVersion, Rollout

_Verb = ControlLrpRequest.Verb


class _ControlRequest(NamedTuple):
    view: View
    desired: DesiredLrp
    to_version: int
    context: CommandContext
    after_dependencies: bool


def control(view: View, command: c.ControlLrp, context: CommandContext) -> Decision:
    desired = view.desired_lrp(command.process_guid)
    if desired is None:
        return not_found("LRP", command.process_guid)
    if refusal := unexpected(desired, command.process_guid, command.expected_revision):
        return refusal
    if refusal := being_removed(desired):
        return refusal
    rule = _RULES.get(command.verb)
    if rule is None:
        return Refused(Reason.INVALID_REQUEST, "the verb is missing or is not supported for LRPs")
    after_dependencies = command.after_dependencies
    return rule(_ControlRequest(view, desired, command.to_version, context, after_dependencies))


def _stop(asked: _ControlRequest) -> Decision:
    return _set_stopped(asked, True)


def _start(asked: _ControlRequest) -> Decision:
    """Start an LRP. Finished instances are removed, so the brain creates them again."""
    decision = _set_stopped(asked, False)
    rows = asked.view.instances(asked.desired.process_guid)
    removals = [RowChange(Change.REMOVED, row) for row in rows if row.finished]
    writes = decision if isinstance(decision, Changed) else changed(asked.desired)
    return Changed((*removals, *writes.changes)) if removals else decision


def _set_stopped(asked: _ControlRequest, stopped: bool) -> Decision:
    desired = asked.desired
    if desired.stopped == stopped:
        return Unchanged(desired)
    desired.stopped = stopped
    desired.scaled_revision = asked.context.revision
    if not stopped and desired.rollout.state != Rollout.DONE:  # the rollout's deadline restarts
        desired.rollout.began_at.CopyFrom(stamp(asked.context.at_ns))
        # For 0.6 only: the check of the format. Its members retain the rollback target.
        if asked.view.cluster_format() >= FORMAT_8 and _has_finished_release(asked.view, desired):
            # An automatic rollback would leave the app's other LRPs on the new release.
            versions.begin_rollout(desired, desired.definition_revision, asked.context)
    return Changed((*pause_changes(asked.view, desired, asked.context), *changed(desired).changes))


def _has_finished_release(view: View, desired: DesiredLrp) -> bool:
    app = find_app(view, desired.domain, desired.app) if desired.app else None
    return app is not None and bool(app.current_release) and not app.pending_release


def _restart(asked: _ControlRequest) -> Decision:
    desired = asked.desired
    if desired.stopped:
        return _impossible(desired, "is stopped: start it instead")
    if asked.after_dependencies and (later := _postponed_restart(asked)):
        return later
    return restarted(asked.view, desired, asked.context)


def _postponed_restart(asked: _ControlRequest) -> Decision | None:
    view, desired = asked.view, asked.desired
    if desired.HasField("waiting"):
        return Unchanged(desired)  # that version will replace every instance
    definition = view.lrp_definition(desired.process_guid, desired.definition_revision) or b""
    return waiting.postponed(view, desired, desired, definition, asked.context)


def restarted(view: View, desired: DesiredLrp, context: CommandContext) -> Changed:
    """Restart an LRP with a copy of its definition, so that every instance is replaced.

    The LRP may be a stopped one.
    """
    definition = view.lrp_definition(desired.process_guid, desired.definition_revision)
    past, stable = versions.history(view, desired), versions.stable_before(desired)
    present = versions.version_of(past, desired.definition_revision)
    abandoned = revision_with_share(desired)
    desired.definition_revision = context.revision
    versions.begin_rollout(desired, stable, context, abandoned)
    entries = versions.next_version(
        desired, past, context, copy_of=present.version if present else 0
    )
    return changed(desired, definition, versions=entries)


def _roll_back(asked: _ControlRequest) -> Decision:
    """Roll back an LRP.

    A rollback discards the waiting version. Without a target, it does nothing else.
    """
    desired, past = asked.desired, versions.history(asked.view, asked.desired)
    had_waiting = desired.HasField("waiting")
    desired.ClearField("waiting")
    if had_waiting and asked.to_version in (0, desired.version):
        return changed(desired, versions=versions.updated_current_version(asked.view, desired))
    target = requested_version(asked.view, desired, past, asked.to_version)
    if isinstance(target, Refused):
        return target
    if target.definition_revision == desired.definition_revision:
        return changed(desired) if had_waiting else Unchanged(desired)
    stable, priority = versions.stable_before(desired), value_of(desired.needs, "priority")
    abandoned = revision_with_share(desired)
    networks = [*desired.networks]
    versions.go_back(desired, target)
    refusal = restrict_rollback(asked.view, desired, priority, networks, asked.context)
    why = combination_problem(desired.needs.volumes, asked.view.volume)
    if not refusal and (why := why or change_problem(desired, asked.view.volume)):
        refusal = _impossible(desired, f"cannot be rolled back to version {target.version}: {why}")
    if refusal:
        return refusal
    routes.drop_taken_routes(asked.view, desired, asked.context)
    versions.begin_rollout(desired, stable, asked.context, abandoned)
    # The version that is rolled back must not keep receiving most requests until a promotion.
    desired.rollout.promoted = desired.update.HasField("canary_percent")
    entries = versions.next_version(desired, past, asked.context, copy_of=target.version)
    return changed(desired, versions=entries)


def requested_version(
    view: View, desired: DesiredLrp, past: list[LrpVersion], to_version: int
) -> LrpVersion | Refused:
    """Return the rollback's target: the requested version, or else the default one."""
    if not to_version:
        target = _default_target(view, desired, past)
        return target or _impossible(desired, rollback_targets.no_target_text(desired, past))
    for each in past:
        if each.version == to_version:
            return each
    kept = ", ".join(str(each.version) for each in past)
    return Refused(
        Reason.RESOURCE_NOT_FOUND,
        f"version {to_version} of {desired.process_guid} is not in its history. Available "
        f"versions: {kept}",
    )


def _default_target(view: View, desired: DesiredLrp, past: list[LrpVersion]) -> LrpVersion | None:
    # For 0.6 only: its members do not skip restarts.
    if view.cluster_format() < FORMAT_8:
        return rollback_targets.last_stable(rollback_targets.other_revisions(desired, past))
    guid = desired.process_guid
    return rollback_targets.default_target(
        desired, past, lambda each: view.lrp_definition(guid, each.definition_revision)
    )


def _pause(asked: _ControlRequest) -> Decision:
    rollout = asked.desired.rollout
    if rollout.state == Rollout.PAUSED:
        return Unchanged(asked.desired)
    if refusal := _check_rollout_state(asked.desired, "PAUSE"):
        return refusal
    rollout.state = Rollout.PAUSED
    rollout.reason = ""
    return changed(asked.desired)


def _resume(asked: _ControlRequest) -> Decision:
    """Resume a rollout with a new progress deadline. A failed rollout is retried."""
    desired = asked.desired
    if refusal := _check_rollout_state(desired, "RESUME"):
        return refusal
    if desired.rollout.state == Rollout.ROLLING:
        return Unchanged(desired)
    past = versions.history(asked.view, desired)
    entries = versions.with_outcome(past, desired, LrpVersion.CURRENT)
    _continue_rollout(desired.rollout, asked.context)
    return changed(desired, versions=entries)


def _promote(asked: _ControlRequest) -> Decision:
    desired = asked.desired
    if refusal := _check_rollout_state(desired, "PROMOTE"):
        return refusal
    if desired.rollout.promoted:
        return Unchanged(desired)
    desired.rollout.promoted = True
    _continue_rollout(desired.rollout, asked.context)
    return changed(desired)


def _continue_rollout(rollout: Rollout, context: CommandContext) -> None:
    rollout.state = Rollout.ROLLING
    rollout.reason = ""
    set_stamp(rollout.began_at, context.at_ns)


def _check_rollout_state(desired: DesiredLrp, verb: str) -> Refused | None:
    state = desired.rollout.state
    if rollout_lifecycle.allows(state, verb):
        return None
    what = {
        Rollout.DONE: "has no update in progress",
        Rollout.PAUSED: "is paused: resume its update first",
        Rollout.CANARIES: "is waiting for its canaries to be promoted",
    }.get(state, "is being updated")
    return _impossible(desired, what)


def _impossible(desired: DesiredLrp, what: str) -> Refused:
    return Refused(Reason.INVALID_STATE_TRANSITION, f"{desired.process_guid} {what}")


_RULES: dict[int, Callable[[_ControlRequest], Decision]] = {
    _Verb.STOP: _stop,
    _Verb.START: _start,
    _Verb.RESTART: _restart,
    _Verb.PAUSE: _pause,
    _Verb.RESUME: _resume,
    _Verb.PROMOTE: _promote,
    _Verb.ROLLBACK: _roll_back,
}
