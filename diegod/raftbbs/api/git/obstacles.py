"""Decides whether a connected app can be polled and deployed."""

from diegod.models.cluster.oldest_release import TOO_OLD, git_runner_fix, is_old_git_runner
from diegod.models.git.branches import POLLER
from diegod.raftbbs.api.git.credentials import access_obstacle
from diegod.raftbbs.api.workloads.lrps import latest_definition
from diegod.raftbbs.core.resources.scoped_names import lrp_in
from diegod.raftbbs.store.state import StateView
from diegod.v1.git_pb2 import GitConnection


def deployment_obstacle(state: StateView, connection: GitConnection) -> str:
    """Return why no deployment can start, or ""."""
    poller = lrp_in(state, connection.domain, POLLER)
    if poller is not None and is_old_git_runner(latest_definition(state, poller)):
        fix = git_runner_fix(connection.app, connection.domain)
        return f"the Git runner of domain {connection.domain} {TOO_OLD}; {fix}"
    return access_obstacle(state, connection)
