"""Rules for a rollout's progress. Each command names the LRP revision that the brain saw."""

from collections.abc import Sequence
from typing import TypeAlias

from diegod.internal.v1 import command_pb2 as c
from diegod.models.cluster.brain_lock import BRAIN_LOCK
from diegod.models.databases.names import is_binding_secret
from diegod.models.errors import Reason
from diegod.models.lifecycle import rollout_lifecycle
from diegod.models.lifecycle.canaries import revision_with_share
from diegod.models.lifecycle.standbys import STANDBYS
from diegod.models.timestamps import set_stamp
from diegod.raftbbs.core import stored_text
from diegod.raftbbs.core.databases.lookup import database_key
from diegod.raftbbs.core.decision import Decision, Refused, changed
from diegod.raftbbs.core.formats import FORMAT_8
from diegod.raftbbs.core.guards import not_found, stale_row
from diegod.raftbbs.core.lrps import routes, versions
from diegod.raftbbs.core.lrps.desired import being_removed
from diegod.raftbbs.core.view import CommandContext, View
from diegod.v1.database_pb2 import Database
from diegod.v1.definition_pb2 import LrpDefinition, UpdatePolicy
from diegod.v1.record_pb2 import DesiredLrp, LrpVersion, Rollout

_STATE_NAME = Rollout.State.Name
_REASON_BYTES_MAX = 1024

_OfBrain: TypeAlias = c.FinishRollout | c.AwaitPromotion | c.FailRollout


def finish(view: View, command: c.FinishRollout, context: CommandContext) -> Decision:
    """Mark the current version as stable, after all instances run it and have been healthy."""
    desired, refusal = _moved(view, command, "finish_rollout")
    if desired is None or refusal:
        return refusal or not_found("LRP", command.process_guid)
    past = versions.history(view, desired)
    desired.rollout.state = Rollout.DONE
    set_stamp(desired.rollout.finished_at, context.at_ns)
    desired.rollout.stable_definition_revision = desired.definition_revision
    # For 0.6 only: the check of the format. Its members retain the rollback target.
    if view.cluster_format() >= FORMAT_8 and _has_other_bindings(view, desired):
        desired.rollout.way_back_revision = 0
    return changed(desired, versions=versions.with_outcome(past, desired, LrpVersion.STABLE))


def _has_other_bindings(view: View, desired: DesiredLrp) -> bool:
    """Whether a rollback would undo a binding, or return to a role that is being disabled."""

    def bindings(revision: int) -> set[str]:
        encoded = view.lrp_definition(desired.process_guid, revision) or b""
        secrets = LrpDefinition.FromString(encoded).secrets
        return {each.name for each in secrets if is_binding_secret(each.name)}

    if not any(view.scan(Database, database_key(desired.domain, ""))):
        return False
    return bindings(desired.rollout.way_back_revision) != bindings(desired.definition_revision)


def await_promotion(view: View, command: c.AwaitPromotion, context: CommandContext) -> Decision:
    desired, refusal = _moved(view, command, "await_promotion")
    if desired is None or refusal:
        return refusal or not_found("LRP", command.process_guid)
    if desired.rollout.promoted:
        return Refused(
            Reason.INVALID_STATE_TRANSITION, f"{desired.process_guid} is already promoted"
        )
    desired.rollout.state = Rollout.CANARIES
    return changed(desired)


def fail(view: View, command: c.FailRollout, context: CommandContext) -> Decision:
    """Fail a rollout, and roll back automatically at most once.

    The target is the last stable version or, if there was none, the one that is serving. Without a
    target, the rollout pauses until a user intervenes, and a finished rollout remains stable.
    """
    desired, refusal = _moved(view, command, "fail_rollout")
    if desired is None or refusal:
        return refusal or not_found("LRP", command.process_guid)
    was_done = desired.rollout.state == Rollout.DONE
    reason = _reason(view, desired, command).encode()[:_REASON_BYTES_MAX].decode(errors="ignore")
    past = versions.history(view, desired)
    failed = versions.with_outcome(past, desired, LrpVersion.FAILED, reason)
    target = _rollback_target(view, desired, past, command.serving_revision)
    if target is None and was_done:
        return Refused(
            Reason.INVALID_STATE_TRANSITION,
            f"{desired.process_guid} cannot be rolled back automatically",
        )
    if target is None:
        desired.rollout.state = Rollout.PAUSED
        desired.rollout.reason = reason
        return changed(desired, versions=failed)
    entries = roll_back_automatically(view, desired, target, past, reason, context)
    return changed(desired, versions=(*failed, *entries))


def roll_back_automatically(
    view: View,
    desired: DesiredLrp,
    target: LrpVersion,
    past: Sequence[LrpVersion],
    reason: str,
    context: CommandContext,
) -> tuple[LrpVersion, ...]:
    """Start a rollout to `target` that has no canaries. Return the history entries to write."""
    abandoned = revision_with_share(desired)
    versions.go_back(desired, target)
    routes.drop_taken_routes(view, desired, context)
    versions.begin_rollout(desired, target.definition_revision, context, abandoned)
    desired.rollout.rolled_back = True
    desired.rollout.reason = reason
    return versions.next_version(desired, past, context, copy_of=target.version)


def _reason(view: View, desired: DesiredLrp, command: c.FailRollout) -> str:
    """Return the failure reason, with a note if the brain does not support standbys.

    Such a brain waits for standbys to become ready, and cannot report that.
    """
    # For 0.6 only: its leaders give the lock to such a brain, and its members store this note.
    if not desired.update.allow_standbys:
        return command.reason
    lock = view.lock(BRAIN_LOCK)
    if lock is None or STANDBYS in lock.brain.features:
        return command.reason
    return stored_text.brain_without_standbys(lock.owner, command.reason)


def _rollback_target(
    view: View, desired: DesiredLrp, past: Sequence[LrpVersion], serving: int
) -> LrpVersion | None:
    rollout = desired.rollout
    was_done = rollout.state == Rollout.DONE
    stable = (
        rollout.way_back_revision if was_done else rollout.stable_definition_revision or serving
    )
    if rollout.rolled_back or desired.update.on_failure != UpdatePolicy.ROLLBACK:
        return None
    if stable in (0, desired.definition_revision):
        return None
    is_kept = view.lrp_definition(desired.process_guid, stable) is not None
    return versions.version_of(past, stable) if is_kept else None


def _moved(view: View, command: _OfBrain, kind: str) -> tuple[DesiredLrp | None, Refused | None]:
    desired = view.desired_lrp(command.process_guid)
    if desired is None:
        return None, None
    revision = desired.provenance.revision
    stale = stale_row("LRP", desired.process_guid, command.row_revision, revision)
    return desired, stale or being_removed(desired) or _illegal(desired, kind)


def _illegal(desired: DesiredLrp, kind: str) -> Refused | None:
    state = desired.rollout.state
    if rollout_lifecycle.allows(state, kind):
        return None
    return Refused(
        Reason.INVALID_STATE_TRANSITION,
        f"the rollout of {desired.process_guid} is {_STATE_NAME(state)}: {kind} is not allowed",
    )
