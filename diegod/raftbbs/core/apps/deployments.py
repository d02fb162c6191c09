"""Rules for deployments: update the app, and add and finish its releases."""

from collections.abc import Sequence
from copy import deepcopy

from diegod.internal.v1 import command_pb2 as c
from diegod.models.errors import Reason
from diegod.models.lifecycle.apps import interruptible_tasks
from diegod.models.lifecycle.releases import ReleaseState, release_result
from diegod.models.limits import APP_RELEASES_KEPT
from diegod.models.timestamps import NS_PER_S, set_stamp
from diegod.raftbbs.core import stored_text
from diegod.raftbbs.core.apps import rollouts, schedules
from diegod.raftbbs.core.apps.locks import (
    app_at_revision,
    cancellations,
    clear_lock,
    deployment_in_progress,
    locked_app,
)
from diegod.raftbbs.core.apps.records import added_by, draft_of, release_of, releases_of
from diegod.raftbbs.core.decision import Changed, Decision, Refused, RowChange, Unchanged, changed
from diegod.raftbbs.core.guards import not_found
from diegod.raftbbs.core.view import CommandContext, View
from diegod.v1.app_pb2 import Release
from diegod.v1.record_pb2 import App


def update(view: View, command: c.UpdateApp, context: CommandContext) -> Decision:
    app = locked_app(view, command.domain, command.name, command.token, context)
    if isinstance(app, Refused):
        return app
    if digest := command.source_layer:
        layer = view.imported_image(digest)
        if layer is None or layer.layer_domain != app.domain:
            why = f"domain {app.domain} has no file layer {digest}: upload the files again"
            return Refused(Reason.INVALID_REQUEST, why)
        app.source_layer = digest
    if command.expires_in_ms:
        set_stamp(app.expires_at, context.at_ns + command.expires_in_ms * NS_PER_S // 1000)
    elif command.HasField("expires_in_ms"):
        app.ClearField("expires_at")
    app.staging_cell_id = command.staging_cell_id or app.staging_cell_id
    rows = schedules.requested_changes(view, app, command, context)
    if isinstance(rows, Refused):
        return rows
    drafts: tuple[Release, ...] = ()
    if command.HasField("draft_config") and not app.current_release:
        drafts = (draft_of(view, app) or Release(app=app.name, domain=app.domain),)
        drafts[0].config.CopyFrom(command.draft_config)
    return Changed((*rows, *changed(app).changes), drafts)


def add_release(view: View, command: c.AddRelease, context: CommandContext) -> Decision:
    app = locked_app(view, command.domain, command.name, command.token, context)
    if isinstance(app, Refused):
        return app
    earlier = releases_of(view, app)
    if added_by(earlier, context.by, command.release):
        return Unchanged(app)
    abandoned = [each for each in earlier if each.state == Release.PENDING]
    for each in abandoned:
        each.state, each.failure_reason = Release.FAILED, stored_text.RELEASE_ABANDONED
        each.ClearField("changed_in_place")
    app.last_release += 1
    app.pending_release = app.lock.release = app.last_release
    new = Release()
    new.CopyFrom(command.release)
    new.app, new.domain, new.number, new.by = app.name, app.domain, app.last_release, context.by
    set_stamp(new.created_at, context.at_ns)
    records = [*abandoned, new]
    app.ClearField("rollout")
    app.rollout.process_count = len(new.config.processes)
    if not app.current_release:
        records.insert(0, draft := deepcopy(new))
        draft.number = 0
    return Changed(changed(app).changes, tuple(records), _past_retention([new, *earlier]))


def finish_release(view: View, command: c.FinishRelease, context: CommandContext) -> Decision:
    app = locked_app(view, command.domain, command.name, command.token, context)
    if isinstance(app, Refused):
        return app
    release = release_of(view, app, command.number)
    if release is None:
        return not_found("release", str(command.number))
    state = Release.FAILED if command.failure_reason else Release.CURRENT
    if release.state == state:
        return Unchanged(app)
    if release.state != Release.PENDING:
        why = f"release {release.number} is {Release.State.Name(release.state)}, not PENDING"
        return Refused(Reason.INVALID_STATE_TRANSITION, why)
    return _finished(view, app, release, command.failure_reason, context)


def settle(view: View, command: c.SettleRelease, context: CommandContext) -> Decision:
    """Finish a release whose client is lost. That client's token is invalid afterwards."""
    app = app_at_revision(view, command)
    if isinstance(app, Refused):
        return app
    if refusal := deployment_in_progress(view, app, context):
        return refusal
    release = release_of(view, app, app.pending_release)
    state, failure = release_result(app.rollout, view.desired_lrp)
    if release is None or app.removing or not app.HasField("rollout"):
        return Refused(Reason.INVALID_STATE_TRANSITION, f"app {app.name} has no rollout")
    if state is ReleaseState.ROLLING:
        return Refused(Reason.RESOURCE_CONFLICT, f"the rollout of app {app.name} continues")
    clear_lock(app, context.at_ns)
    reason = stored_text.release_undone(failure) if state is ReleaseState.FAILED else ""
    finished = _finished(view, app, release, reason, context)
    cancelled = cancellations(interruptible_tasks(app, view.task), context)
    return finished._replace(changes=(*cancelled, *finished.changes))


def _finished(
    view: View, app: App, release: Release, failure_reason: str, context: CommandContext
) -> Changed:
    """Mark a release as current or failed.

    A client undoes its own failed rollout, and this rule does so for a lost client.
    """
    release.state = Release.FAILED if failure_reason else Release.CURRENT
    release.failure_reason = failure_reason
    rows: list[RowChange] = []
    if failure_reason and app.HasField("rollout") and app.lock.release != release.number:
        rows += rollouts.undo(view, app, release, context)
        app.undone_release = release.number
    records, draft = [release], None
    if not failure_reason:
        if previous := release_of(view, app, app.current_release):
            previous.state = Release.SUPERSEDED
            records.insert(0, previous)
        if app.HasField("rollout"):
            rows += rollouts.completion(view, app, previous or Release(), release, context)
            rows += schedules.release_changes(view, app, previous or Release(), release, context)
        app.current_release, app.undone_release, draft = release.number, 0, draft_of(view, app)
    app.pending_release = 0
    app.ClearField("rollout")
    release.ClearField("changed_in_place")
    return Changed((*rows, *changed(app).changes), tuple(records), (draft,) if draft else ())


def _past_retention(newest_first: Sequence[Release]) -> tuple[Release, ...]:
    """Return the releases to delete.

    The current release and the rollback target are retained, however many releases have failed.
    """
    served = (Release.CURRENT, Release.SUPERSEDED)
    needed = [each.number for each in newest_first if each.state in served][:2]
    return tuple(each for each in newest_first[APP_RELEASES_KEPT:] if each.number not in needed)
