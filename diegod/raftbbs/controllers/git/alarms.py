"""The alarms of a connected app, such as for a commit that is not deployed."""

from collections.abc import Iterator

from diegod.models.cluster.alarms import DEPLOYMENT_KIND
from diegod.models.git.branches import last_attempt
from diegod.models.lifecycle.apps import app_key
from diegod.raftbbs.api.git.credentials import preview_obstacle
from diegod.raftbbs.api.git.obstacles import deployment_obstacle
from diegod.raftbbs.api.git.polls import PollStatus
from diegod.raftbbs.api.git.preview_protection import protection_updates
from diegod.raftbbs.core.apps import records
from diegod.raftbbs.store.state import StateView
from diegod.v1.cluster_pb2 import Alarm
from diegod.v1.git_pb2 import GitConnection, GitDeployment
from diegod.v1.record_pb2 import App

_ALARM_AFTER_S = 300


def git_alarms(
    state: StateView, connection: GitConnection, poll: PollStatus, now: float
) -> Iterator[Alarm]:
    """Report the alarms as warnings, because the current release continues to serve."""
    key = app_key(connection.domain, connection.app)
    for subject, what in _problems(state, connection, poll, now):
        yield Alarm(
            kind=DEPLOYMENT_KIND,
            domain=connection.domain,
            about=f"{key} {subject}",
            what=f"app {connection.app}: {what}",
            is_warning=True,
        )


def _problems(
    state: StateView, connection: GitConnection, poll: PollStatus, now: float
) -> Iterator[tuple[str, str]]:
    for each in connection.preview_branches:
        if each.HasField("removing_since") and now > each.removing_since.seconds + _ALARM_AFTER_S:
            why = f"One of them is in use, or on a missing cell: {' '.join(each.owned)}"
            yield each.app, f"the records of a preview in domain {each.domain} remain. {why}"
    for lrp in (each.desired_lrp for each in protection_updates(state, connection)):
        fix = f"If that persists, run diegod app rm {lrp.app} -d {lrp.domain}"
        yield f"{lrp.process_guid} routes", f"the preview {lrp.app} lacks its protection. {fix}"
    if not connection.remote.url:
        return
    if why := deployment_obstacle(state, connection) or preview_obstacle(state, connection):
        yield "access", f"new commits are not deployed: {why}"
    elif poll.error and now > poll.failing_since + _ALARM_AFTER_S:
        yield "repository", f"cannot read its repository: {poll.error}"
    if poll.preview_error:
        yield "previews", f"its previews are not updated: {poll.preview_error}"
    if connection.unposted_statuses and 0 < poll.posts_failing_since < now - _ALARM_AFTER_S:
        yield "statuses", f"cannot post the statuses of its commits: {poll.post_error}"
    last = last_attempt(connection.branch)
    if last is None or last.state == GitDeployment.DEPLOYED:
        return
    app = records.find_app(state, connection.domain, connection.app) or App()
    release = records.release_of(state, app, app.current_release)
    if release is None or release.commit.id != last.commit.id:  # the brain can finish a rollout
        commit, name = last.commit.id[:7], f"{app.name} -d {app.domain}"
        log, retry = (
            f"log: diegod app logs {name} --deployment",
            f"to retry: diegod app deploy {name}",
        )
        why = last.result.failure_reason
        yield commit, f"commit {commit} is not deployed ({log if last.task_guid else retry}): {why}"
