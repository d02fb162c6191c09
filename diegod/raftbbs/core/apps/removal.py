"""Rules for removing an app with its releases, LRPs, schedules and tasks.

Removal can need several commands: one command changes a limited number of rows, and a task is
cancelled before it is deleted. The app is `removing` in between, and accepts no new workloads.
"""

from collections.abc import Iterator
from itertools import islice

from diegod.internal.v1 import command_pb2 as c
from diegod.models.errors import Reason
from diegod.models.lifecycle.apps import unreleased_until
from diegod.models.timestamps import NS_PER_S, nanoseconds
from diegod.raftbbs.core import stored_text
from diegod.raftbbs.core.apps.locks import app_at_revision, deployment_in_progress
from diegod.raftbbs.core.apps.records import (
    app_not_found,
    draft_of,
    find_app,
    lrps_of,
    releases_of,
    tasks_of,
)
from diegod.raftbbs.core.apps.schedules import schedules_of
from diegod.raftbbs.core.decision import Changed, Decision, Refused, RowChange, changed, removed
from diegod.raftbbs.core.lrps import desired
from diegod.raftbbs.core.tasks.rows import GUID_KEPT_NS, failed
from diegod.raftbbs.core.view import CommandContext, View
from diegod.v1.app_pb2 import Release
from diegod.v1.record_pb2 import App, Change, Task

#: The store numbers the changes of one command with one byte.
_ROWS_PER_STEP = 200


def remove(view: View, command: c.RemoveApp, context: CommandContext) -> Decision:
    app = find_app(view, command.domain, command.name)
    if app is None:
        return app_not_found(command.domain, command.name)
    if command.force or app.removing:
        return _step(view, app, context)
    return deployment_in_progress(view, app, context) or _step(view, app, context)


def continue_removal(
    view: View, command: c.ContinueAppRemoval, context: CommandContext
) -> Decision:
    app = find_app(view, command.domain, command.name)
    if app is None or not app.removing:  # a new app can have the name already
        return app_not_found(command.domain, command.name)
    return _step(view, app, context)


def expire(view: View, command: c.ExpireApp, context: CommandContext) -> Decision:
    app = app_at_revision(view, command)
    if isinstance(app, Refused):
        return app
    if app.removing:
        return _step(view, app, context)
    if refusal := deployment_in_progress(view, app, context):
        return refusal
    if app.HasField("expires_at") and nanoseconds(app.expires_at) <= context.at_ns:
        return _step(view, app, context)
    until = unreleased_until(app)
    if until is not None and until <= context.at_ns / NS_PER_S:
        # Any LRP that names it was applied from a file, and must remain.
        return Changed(removed(app).changes, forgotten=_records(view, app))
    return Refused(Reason.INVALID_STATE_TRANSITION, f"app {app.name} has not expired")


def _step(view: View, app: App, context: CommandContext) -> Changed:
    changes = list(islice(_workload_changes(view, app, context), _ROWS_PER_STEP))
    app.ClearField("lock")
    app.removing = len(changes) == _ROWS_PER_STEP or any(
        isinstance(each.row, Task) and each.verb != Change.REMOVED for each in changes
    )
    if app.removing:
        return Changed((*changes, *changed(app).changes))
    return Changed((*changes, *removed(app).changes), forgotten=_records(view, app))


def _records(view: View, app: App) -> tuple[Release, ...]:
    return tuple(filter(None, (*releases_of(view, app), draft_of(view, app))))


def _workload_changes(view: View, app: App, context: CommandContext) -> Iterator[RowChange]:
    for schedule in schedules_of(view, app).values():
        yield from removed(schedule).changes
    for lrp in lrps_of(view, app):
        decision = desired.remove(view, c.RemoveLrp(process_guid=lrp.process_guid), context)
        if isinstance(decision, Changed):
            yield from decision.changes
    for task in tasks_of(view, app):
        if task.state in (Task.PENDING, Task.RUNNING):
            yield from failed(context, task, Task.CANCELLED, stored_text.APP_REMOVED).changes
        else:
            yield from removed(task, context.at_ns + GUID_KEPT_NS).changes
