"""Stores an app's Git connection. The record is not watched, because it contains the deploy key.

One command records a deployment and creates its task, so a new leader never repeats or loses one.
"""

from collections.abc import Iterator
from copy import deepcopy

from diegod.internal.v1 import command_pb2 as c
from diegod.models.errors import Reason
from diegod.models.git.branches import POLLER, all_branches
from diegod.models.lifecycle.apps import app_key
from diegod.raftbbs.core import stored_text
from diegod.raftbbs.core.apps.records import app_not_found, find_app
from diegod.raftbbs.core.decision import (
    Changed,
    Decision,
    RecordRemoved,
    RecordsKept,
    Refused,
    RowChange,
    changed,
    removed,
)
from diegod.raftbbs.core.lrps import desired
from diegod.raftbbs.core.record_kind import BBS, USER, CommandRule, RecordKind
from diegod.raftbbs.core.resources.scoped_names import lrp_in
from diegod.raftbbs.core.tasks import commands
from diegod.raftbbs.core.tasks.rows import GUID_KEPT_NS, failed
from diegod.raftbbs.core.view import CommandContext, View
from diegod.v1.git_pb2 import GitConnection, GitDeployment
from diegod.v1.record_pb2 import Task


def is_connected(view: View, connection: GitConnection) -> bool:
    """Whether the connection's app is still connected.

    Removing the app disconnects it, even if another app then gets its name.
    """
    app = find_app(view, connection.domain, connection.app)
    return app is not None and app.is_connected and not app.removing


def save(view: View, command: c.SaveGitConnection, context: CommandContext) -> Decision:
    new = deepcopy(command.connection)
    old = view.get(GitConnection, app_key(new.domain, new.app)) or GitConnection()
    if old.revision != new.revision or (command.removes and not old.revision):
        return Refused(Reason.RESOURCE_CONFLICT, f"the connection of {new.app} has just changed")
    new.revision = context.revision
    rows = [*_ended_tasks(view, old, new, context)]
    app = find_app(view, new.domain, new.app)
    if command.connects and (app is None or app.removing):
        return app_not_found(new.domain, new.app)
    if app and (not new.remote.url if app.is_connected else command.connects):
        app.is_connected = command.connects
        rows += changed(app).changes
    if command.HasField("start"):
        if not isinstance(started := commands.desire(view, command.start, context), Changed):
            return started
        rows += started.changes
    if not command.removes:
        return Changed(tuple(rows), (new,)) if rows else RecordsKept((new,), context.revision)
    rows += _unused_poller(view, new, context)
    return Changed(tuple(rows), forgotten=(old,)) if rows else RecordRemoved(old, context.revision)


def _deployments(connection: GitConnection) -> dict[str, GitDeployment]:
    found = (each for branch in all_branches(connection) for each in branch.deployments)
    return {each.task_guid: each for each in found if each.task_guid}


def _ended_tasks(
    view: View, old: GitConnection, new: GitConnection, context: CommandContext
) -> Iterator[RowChange]:
    """Cancel the tasks of finished deployments, and delete those of forgotten ones."""
    retained = _deployments(new)
    for guid in _deployments(old):
        if (task := view.task(guid)) is None or task.domain != old.domain:
            continue
        if task.state not in (Task.PENDING, Task.RUNNING):
            if guid not in retained:
                yield from removed(task, context.at_ns + GUID_KEPT_NS).changes
        elif guid not in retained or retained[guid].state != GitDeployment.RUNNING:
            yield from failed(context, task, Task.CANCELLED, stored_text.TASK_CANCELLED).changes


def _unused_poller(view: View, last: GitConnection, context: CommandContext) -> Iterator[RowChange]:
    poller = lrp_in(view, last.domain, POLLER)
    connections = view.scan(GitConnection, app_key(last.domain, ""))
    if poller is not None and all(each.app == last.app for each in connections):
        decision = desired.remove(view, c.RemoveLrp(process_guid=poller.process_guid), context)
        yield from decision.changes if isinstance(decision, Changed) else ()


KIND = RecordKind(
    name="git_connection",
    message=GitConnection,
    key=lambda connection: app_key(connection.domain, connection.app),
    key_fields=("connection.domain", "connection.app"),
    commands={"save_git_connection": CommandRule(USER, save, other_roles=(BBS,))},
)
