"""Rules for the writes of a lock's holder: update the app, and add and finish its releases."""

from collections.abc import Sequence

from diegod.internal.v1 import command_pb2 as c
from diegod.models.errors import Reason
from diegod.models.limits import APP_RELEASES_KEPT
from diegod.models.timestamps import NS_PER_S, set_stamp
from diegod.raftbbs.core import stored_text
from diegod.raftbbs.core.apps.locks import locked_app
from diegod.raftbbs.core.apps.records import added_by, release_of, releases_of
from diegod.raftbbs.core.decision import Changed, Decision, Refused, Unchanged, changed
from diegod.raftbbs.core.guards import not_found
from diegod.raftbbs.core.view import CommandContext, View
from diegod.v1.app_pb2 import Release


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
    return changed(app)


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
    app.last_release += 1
    app.pending_release = app.lock.release = app.last_release
    new = Release()
    new.CopyFrom(command.release)
    new.app, new.domain, new.number, new.by = app.name, app.domain, app.last_release, context.by
    set_stamp(new.created_at, context.at_ns)
    return Changed(changed(app).changes, (*abandoned, new), _past_retention([new, *earlier]))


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
    release.state, release.failure_reason = state, command.failure_reason
    app.pending_release = 0
    records = [release]
    if state == Release.CURRENT:
        if previous := release_of(view, app, app.current_release):
            previous.state = Release.SUPERSEDED
            records.insert(0, previous)
        app.current_release = release.number
    return Changed(changed(app).changes, tuple(records))


def _past_retention(newest_first: Sequence[Release]) -> tuple[Release, ...]:
    """Any number of failed releases leaves the current one, and the target of a rollback."""
    served = (Release.CURRENT, Release.SUPERSEDED)
    needed = [each.number for each in newest_first if each.state in served][:2]
    return tuple(each for each in newest_first[APP_RELEASES_KEPT:] if each.number not in needed)
