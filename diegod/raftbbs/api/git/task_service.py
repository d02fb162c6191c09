"""The methods of GitService that only a deployment's task can call."""

from diegod.models.errors import DomainError, Reason
from diegod.models.hints.invisible_characters import in_one_line
from diegod.raftbbs.api.git.app_limits import AppLimits
from diegod.raftbbs.api.git.connections import GitConnections
from diegod.raftbbs.api.git.credentials import GitScope, deployment_scope
from diegod.raftbbs.api.git.jobs import deployment_job
from diegod.raftbbs.store.state import StateView
from diegod.rpc.handlers import Handlers
from diegod.security.identity import Principal
from diegod.v1 import git_pb2 as api

_SERVICE = "diegod.v1.GitService"
_NEEDS_BYTES_MAX = 4096


class GitTaskService:
    def __init__(self, connections: GitConnections) -> None:
        self._connections, self._handle = connections, connections.handle

    def handlers(self) -> Handlers:
        return {
            f"{_SERVICE}/GetJob": self.get_job,
            f"{_SERVICE}/Review": self.review,
            f"{_SERVICE}/Report": self.report,
        }

    async def get_job(self, request: api.GetGitJobRequest, caller: Principal) -> api.GitJob:
        """Return the job of the calling task.

        The task reports its commit before it reads any file, and no longer receives the deploy key
        after that.
        """
        with self._handle.state() as state:
            scope = _scope(state, caller)
            job = deployment_job(state, scope)
        if scope.deployment.commit.tree:
            job.remote.ssh_key = job.remote.token = ""
        return job

    async def review(
        self, request: api.ReviewGitReleaseRequest, caller: Principal
    ) -> api.ReviewGitReleaseReply:
        with self._handle.state() as state:
            limits = AppLimits(state, _scope(state, caller))
            limits.check_config(request.config)
            for each in request.definitions:
                limits.check_lrp(each)
        return api.ReviewGitReleaseReply()

    async def report(
        self, request: api.ReportGitJobRequest, caller: Principal
    ) -> api.ReportGitJobReply:
        with self._handle.state() as state:
            connection, _, deployment = _scope(state, caller)
        request.DiscardUnknownFields()
        async with self._connections.changing(connection.domain, connection.app) as save:
            deployment = GitScope.of(save.connection, deployment.task_guid).deployment
            commit, result = deployment.commit, deployment.result
            for name in () if commit.tree else ("subject", "author", "tree"):
                setattr(commit, name, in_one_line(getattr(request.commit, name), 100))
            tree = in_one_line(result.tree or request.result.tree, 100)
            result.CopyFrom(request.result)
            if result.state not in api.GitDeployment.State.values():
                result.state = api.GitDeployment.FAILED
            result.failure_reason = in_one_line(result.failure_reason, 700)
            result.tree = tree
            if result.needs.ByteSize() > _NEEDS_BYTES_MAX:
                result.ClearField("needs")
            urls = [each for each in result.urls if each.startswith(("http://", "https://"))]
            result.urls[:] = [in_one_line(each, 300) for each in urls[:3]]
        return api.ReportGitJobReply()


def _scope(state: StateView, caller: Principal) -> GitScope:
    if (scope := deployment_scope(state, caller)) is None:
        raise DomainError(Reason.RESOURCE_NOT_FOUND, "the caller is not a deployment from Git")
    return scope
