"""Computes the next change of a connection from the cluster's state, without any I/O."""

from collections.abc import Callable

from diegod.internal.v1.command_pb2 import DesireTask, SaveGitConnection
from diegod.models.cluster.epochs import epoch_of
from diegod.models.definitions import features, host_access
from diegod.models.git import branches
from diegod.models.hints.printable import one_line
from diegod.models.network.route_options import is_protected, same_route
from diegod.models.validation import admission
from diegod.raftbbs.api.git.app_limits import AppLimits
from diegod.raftbbs.api.git.credentials import GitScope, preview_obstacle
from diegod.raftbbs.api.git.jobs import usable_config
from diegod.raftbbs.api.git.obstacles import deployment_obstacle
from diegod.raftbbs.api.git.preview_records import owned_record
from diegod.raftbbs.api.workloads.lrps import latest_definition
from diegod.raftbbs.core.apps import records
from diegod.raftbbs.core.apps.git import is_connected
from diegod.raftbbs.core.resources.scoped_names import lrp_in
from diegod.raftbbs.store.state import StateView
from diegod.security.identity import CREDENTIAL_ID_DIGITS
from diegod.specs.git.workloads import deployment_task
from diegod.v1.definition_pb2 import Routes
from diegod.v1.git_pb2 import GitAttachments, GitBranch, GitConnection, GitDeployment
from diegod.v1.record_pb2 import App, Cell, DesiredLrp, Domain, Task

#: A write that a cancelled deployment has sent may still create a record until its deadline.
_LATE_WRITES_S = 15
_DISK_MB_MAX = 4096


def settle(state: StateView, save: SaveGitConnection, now: float) -> None:
    """Record the deployments, the removals and the disconnection that have happened."""
    connection = save.connection
    if not is_connected(state, connection):
        branches.disconnect(connection, now)
    for branch in branches.all_branches(connection):
        if running := branches.running_deployment(branch):
            task = state.task(running.task_guid)
            if task is None or task.state not in (Task.PENDING, Task.RUNNING):
                _finish(state, GitScope(connection, branch, running), task, now)
    for branch in (each for each in connection.preview_branches if each.deployments):
        left = [each for each in branch.owned if owned_record(state, branch.domain, each)]
        was_removed = f"app/{branch.app}" in {*branch.owned} - {*left}  # by `app rm`
        if branch.HasField("removing_since"):
            if not left and now > branch.removing_since.seconds + _LATE_WRITES_S:
                branches.finish_removal(branch)
        elif was_removed and not branches.running_deployment(branch):
            branches.remove_preview(branch, "", now)
    branches.forget_removed(connection)
    is_empty = not (connection.remote.url or connection.preview_branches)
    save.removes = is_empty and bool(connection.revision)


def _finish(state: StateView, scope: GitScope, task: Task | None, now: float) -> None:
    connection, branch, deployment = scope
    if deployment.HasField("attached") and not scope.is_preview:
        branch.retained.CopyFrom(_removed_attachments(AppLimits(state, scope)))
    is_applied = deployment.result.state == GitDeployment.DEPLOYED and not scope.is_preview
    if is_applied and not branch.HasField("request"):  # a request can have newer flags
        connection.ClearField("flags")
    why = one_line(task.failure_reason or "it reported no result") if task else "it was deleted"
    branches.finish_deployment(branch, f"its task did not complete: {why}", now)


def _removed_attachments(limits: AppLimits) -> GitAttachments:
    """Return the attachments that the deployment has removed.

    Names are omitted if there are operator flags or a later release, because the operator may have
    removed them.
    """
    deployment, now = limits.scope.deployment, limits.present()
    before, routes = deployment.attached, Routes(http=now.routes)
    is_own = limits.app.last_release <= deployment.last_release
    is_own &= not limits.scope.connection.flags.ByteSize()
    return GitAttachments(
        names=sorted({*before.names} - {*now.names}) if is_own else (),
        routes=(x for x in before.routes if is_protected(x) and not same_route(x, routes)),
    )


def start_next(
    state: StateView, save: SaveGitConnection, new_id: Callable[[], str], now: float, quota_mb: int
) -> None:
    """Start a deployment if one is due. `quota_mb` is the memory quota of domains without one."""
    connection = save.connection
    if (branch := _next_branch(state, connection)) is None:
        return
    if (poller := lrp_in(state, connection.domain, branches.POLLER)) is None:
        return
    guid = branches.TASK_PREFIX + new_id()[-CREDENTIAL_ID_DIGITS:]
    if branches.start_deployment(connection, branch, guid, now):
        save.start.CopyFrom(_task(state, connection, poller, guid, quota_mb))


def _next_branch(state: StateView, connection: GitConnection) -> GitBranch | None:
    """Return the branch to deploy next, or None.

    Each cell has capacity for two deployments, and previews get only one of them.
    """
    own = connection.branch
    is_due = branches.is_due(own) and not branches.running_deployment(own)
    branch = own if is_due else branches.next_preview(connection)
    if branch is None or connection.epoch != epoch_of(state.counters().revision):
        return None
    if deployment_obstacle(state, connection) or (
        not is_due and preview_obstacle(state, connection)
    ):
        return None
    running = [
        branches.is_preview(other, each)
        for other in state.scan(GitConnection)
        for each in filter(branches.running_deployment, branches.all_branches(other))
    ]
    cells = sum(each.state == Cell.PRESENT for each in state.scan(Cell))
    return branch if len(running) < 2 * cells and (is_due or sum(running) < cells) else None


def _task(
    state: StateView, connection: GitConnection, poller: DesiredLrp, guid: str, quota_mb: int
) -> DesireTask:
    app = records.find_app(state, connection.domain, connection.app) or App()
    configs = (usable_config(state, app), connection.flags.config, connection.previews.config)
    domain = state.domain(connection.domain) or Domain()
    quota_mb = domain.quota.memory_mb if domain.quota.HasField("memory_mb") else quota_mb
    definition = deployment_task(
        latest_definition(state, poller),
        connection.app,
        build_timeout_ms=max(each.build.timeout_ms for each in configs),
        disk_mb=min(_DISK_MB_MAX, max(each.capacity.disk_mb for each in state.scan(Cell)) // 8),
        has_quota=bool(quota_mb),
    )
    definition.task_guid = guid
    for each in state.instances(poller.process_guid)[:1]:  # that cell has unpacked the image
        if each.cell_id:
            definition.placement.preferences.add(constraint=f"cell = {each.cell_id}")
    admission.fill_defaults(definition)
    row = admission.task_row(definition)
    if state.has_users():  # an operator can have changed the poller
        host_access.restrict(row.needs, definition, domain)
    row.needs.features.append(features.API_SOCKET)
    return DesireTask(task=row, definition=definition.SerializeToString(deterministic=True))
