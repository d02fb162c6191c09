"""Records what a pending release does to its app's LRPs, and completes or undoes that.

An undo restores stored versions and writes no new definition. So each LRP retains the restrictions
of the user who stored that version.
"""

from collections.abc import Iterator
from typing import Any

from diegod.internal.v1 import command_pb2 as c
from diegod.models.lifecycle.apps import lrp_name
from diegod.models.lifecycle.autoscaling import within_bounds
from diegod.models.network.workload_names import name_of
from diegod.raftbbs.core.apps.records import lrps_of, release_of
from diegod.raftbbs.core.decision import Changed, Decision, RowChange, Unchanged, changed
from diegod.raftbbs.core.lrps import desired, routes, versions
from diegod.raftbbs.core.lrps.rollouts import roll_back_automatically
from diegod.raftbbs.core.view import CommandContext, View
from diegod.v1.app_pb2 import Release
from diegod.v1.record_pb2 import App, DesiredLrp, LrpVersion, ProcessRollout


def with_write_recorded(view: View, app: App, command: Any, decision: Decision) -> Decision:
    """Add a write of the lock's holder to the app's rollout.

    A deployment stores each LRP once. If it changes one again, it is undoing the rollout.
    """
    if not isinstance(decision, Changed | Unchanged):
        return decision
    new, release = decision.row, release_of(view, app, app.pending_release)
    if not isinstance(new, DesiredLrp) or release is None:
        return decision
    writes = decision if isinstance(decision, Changed) else changed(new)
    if any(each.process_guid == new.process_guid for each in app.rollout.processes):
        if isinstance(decision, Unchanged):
            return decision
        app.rollout.is_undoing = True
    elif not isinstance(command, c.DesireLrp):
        return decision
    else:
        old = view.desired_lrp(new.process_guid)
        process = _process_rollout(old, new)
        app.rollout.processes.append(process)
        if old and process.version == process.previous_version and isinstance(decision, Changed):
            stored = view.lrp_definition(old.process_guid, old.definition_revision)
            old.definition.ParseFromString(stored or b"")
            release.changed_in_place.append(old)
            writes = writes._replace(records=(release,))
    return writes._replace(changes=(*changed(app).changes, *writes.changes))


def _process_rollout(old: DesiredLrp | None, new: DesiredLrp) -> ProcessRollout:
    version = new.version + new.HasField("waiting")
    process = ProcessRollout(process_guid=new.process_guid, version=version)
    process.definition_revision = new.waiting.definition_revision or new.definition_revision
    if old is not None and not old.removing:
        process.previous_version = old.version
        if old.instances != new.instances:
            process.previous_instances = old.instances
        if old.autoscale != new.autoscale:
            process.previous_autoscale.SetInParent()
            process.previous_autoscale.MergeFrom(old.autoscale)
    return process


def completion(
    view: View, app: App, previous: Release, release: Release, context: CommandContext
) -> Iterator[RowChange]:
    """Remove the LRPs of the process types that only the previous release has."""
    old, new = (
        {lrp_name(app.name, x.type) for x in each.config.processes} for each in (previous, release)
    )
    for lrp in lrps_of(view, app):
        if name_of(lrp) in old - new:
            yield from _removal(view, lrp, context)


def undo(view: View, app: App, release: Release, context: CommandContext) -> Iterator[RowChange]:
    """Return each LRP to its state before the release. Those of a first release only stop."""
    lrps = {each.process_guid: each for each in lrps_of(view, app) if not each.removing}
    for process in app.rollout.processes:
        if (lrp := lrps.get(process.process_guid)) is None:
            continue
        if process.previous_version:
            yield from _restored(view, lrp, process, release, context).changes
        elif app.current_release:
            yield from _removal(view, lrp, context)
        else:
            lrp.stopped, lrp.scaled_revision = True, context.revision
            yield from changed(lrp).changes


def _removal(view: View, lrp: DesiredLrp, context: CommandContext) -> tuple[RowChange, ...]:
    decision = desired.remove(view, c.RemoveLrp(process_guid=lrp.process_guid), context)
    return decision.changes if isinstance(decision, Changed) else ()


def _restored(
    view: View, lrp: DesiredLrp, process: ProcessRollout, release: Release, context: CommandContext
) -> Changed:
    lrp.ClearField("waiting")
    if process.previous_autoscale.max:
        lrp.autoscale.CopyFrom(process.previous_autoscale)
    elif process.HasField("previous_autoscale"):
        lrp.ClearField("autoscale")
    count = process.previous_instances if process.HasField("previous_instances") else lrp.instances
    count = within_bounds(lrp.autoscale, count) if lrp.HasField("autoscale") else count
    if count != lrp.instances:
        lrp.instances = count
        lrp.scaled_revision = context.revision
    past = versions.history(view, lrp)
    target = next((each for each in past if each.version == process.previous_version), None)
    if target is not None and target.definition_revision != lrp.definition_revision:
        stable = versions.stable_before(lrp)
        entries = roll_back_automatically(view, lrp, target, past, release.failure_reason, context)
        if (
            lrp.update.canaries
            and target.outcome != LrpVersion.STABLE
            and stable != target.definition_revision
        ):
            # The canaries of that version still await their promotion.
            versions.begin_rollout(lrp, stable, context, lrp.rollout.abandoned_canary_revision)
        return changed(lrp, versions=entries)
    for old in release.changed_in_place:
        if old.process_guid == lrp.process_guid and target is not None:
            target.scheduling.CopyFrom(versions.scheduling_fields(old))
            versions.go_back(lrp, target)
            routes.drop_taken_routes(view, lrp, context)
            definition = old.definition.SerializeToString(deterministic=True)
            return changed(lrp, definition, versions=versions.updated_current_version(view, lrp))
    return changed(lrp)
