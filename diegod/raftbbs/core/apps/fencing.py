"""Applies a command for a task or an LRP only if its sender holds the lock of the app."""

from typing import Any

from diegod.internal.v1 import command_pb2 as c
from diegod.models.errors import Reason
from diegod.models.lifecycle.apps import unfinished_task
from diegod.models.network.workload_names import name_of
from diegod.raftbbs.core.apps.locks import cancellations, locked_app
from diegod.raftbbs.core.apps.rollouts import with_write_recorded
from diegod.raftbbs.core.decision import Changed, Decision, Refused, changed
from diegod.raftbbs.core.record_kind import CommandRule
from diegod.raftbbs.core.view import CommandContext, View
from diegod.v1.record_pb2 import App, DesiredLrp, Task


def fenced(
    view: View, rule: CommandRule, body: Any, token: int, context: CommandContext
) -> Decision:
    """Decide a command that has an `app_lock_token`."""
    workload = _workload(view, body)
    if workload is None:
        return rule.decide(view, body, context)
    if not workload.app:
        why = f"app_lock_token is set, but {name_of(workload)} does not belong to an app"
        return Refused(Reason.INVALID_REQUEST, why)
    app = locked_app(view, workload.domain, workload.app, token, context)
    if isinstance(app, Refused):
        return app
    decision = rule.decide(view, body, context)
    if isinstance(workload, Task) and isinstance(decision, Changed):
        return _with_task_recorded(view, app, workload.task_guid, decision, context)
    return with_write_recorded(view, app, body, decision) if app.HasField("rollout") else decision


def _workload(view: View, body: Any) -> Task | DesiredLrp | None:
    match body:
        case c.DesireTask():
            return body.task
        case c.DesireLrp():
            return body.desired_lrp
        case c.ScaleLrp() | c.RemoveLrp() | c.ControlLrp():
            return view.desired_lrp(body.process_guid)
    return None


def _with_task_recorded(
    view: View, app: App, guid: str, creation: Changed, context: CommandContext
) -> Decision:
    """Record a new task in its app.

    An app has at most one unfinished staging task, and one unfinished release task.
    """
    replaced = None
    if not app.pending_release or app.pending_release != app.lock.release:
        replaced = unfinished_task(app, app.staging_task_guid, view.task)
        app.staging_task_guid = guid
    elif unfinished_task(app, app.release_task_guid, view.task):
        why = f"the release task {app.release_task_guid} of app {app.name} has not finished"
        return Refused(Reason.RESOURCE_CONFLICT, why)
    else:
        app.release_task_guid = guid
    cancelled = cancellations([replaced] if replaced else [], context)
    return Changed((*cancelled, *changed(app).changes, *creation.changes), creation.records)
