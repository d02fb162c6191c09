"""The connections of apps to Git repositories."""

from collections.abc import Iterable

from diegod.client.interfaces import Cluster
from diegod.client.service_calls import ServiceCalls
from diegod.rpc.methods.workloads import GitApi
from diegod.v1 import git_pb2 as api
from diegod.v1.app_pb2 import AppConfig, GitCommit
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.world import Ids

_POLL_TIMEOUT_S = 120.0


class GitRepositories:
    """Deployment from Git, available as `Client.git`.

    An empty `domain` is the domain "default". An app that is not connected raises DomainError with
    RESOURCE_NOT_FOUND. Use `diegod app connect` for a domain's first connection, because it also
    creates the container that runs Git.
    """

    def __init__(self, cluster: Cluster, ids: Ids, timeout_s: float) -> None:
        self._service = ServiceCalls(cluster, ids, timeout_s)

    async def connect(self, request: api.ConnectGitRequest) -> api.GitReply:
        """Connect an existing app, or change its connection."""
        return await GitApi.CONNECT.call(self._service, request)

    async def disconnect(self, name: str, *, domain: str = "", cause: str = "") -> api.GitReply:
        """Stop following the repository, and remove the previews. Return the former connection."""
        request = api.DisconnectGitRequest(domain=domain, name=name, cause=cause)
        return await GitApi.DISCONNECT.call(self._service, request)

    async def set_previews(
        self, name: str, previews: api.GitPreviews | None, *, domain: str = "", cause: str = ""
    ) -> api.GitReply:
        """Enable or change the previews. None disables and removes them. Admins only."""
        request = api.SetGitPreviewsRequest(
            domain=domain, name=name, previews=previews, cause=cause
        )
        return await GitApi.SET_PREVIEWS.call(self._service, request)

    async def get(self, name: str, *, domain: str = "") -> api.GitReply:
        """Return the connection with its branches and their recent deployments."""
        return await GitApi.GET.call(self._service, api.GetGitRequest(domain=domain, name=name))

    async def poll(self, name: str, *, domain: str = "") -> api.GitReply:
        """Poll the repository now. The reply has `poll_error` if that has failed."""
        request = api.DeployGitRequest(domain=domain, name=name)
        return await GitApi.DEPLOY.call(self._service, request, _POLL_TIMEOUT_S)

    async def check_branch(self, name: str, branch: str, *, domain: str = "") -> None:
        """Raise DomainError if the app's repository is readable, and has no such branch."""
        request = api.DeployGitRequest(domain=domain, name=name, check_branch=branch)
        await GitApi.DEPLOY.call(self._service, request, _POLL_TIMEOUT_S)

    async def deploy(
        self,
        name: str,
        *,
        domain: str = "",
        branch: str = "",
        options: api.GitRequest | None = None,
        cause: str = "",
    ) -> api.GitReply:
        """Request a deployment of the newest commit, even if that was tried. It does not wait."""
        request = api.DeployGitRequest(
            domain=domain,
            name=name,
            branch=branch,
            request=options or api.GitRequest(),
            cause=cause,
        )
        return await GitApi.DEPLOY.call(self._service, request, _POLL_TIMEOUT_S)

    async def job(self) -> api.GitJob:
        """Return the job to deploy. Called by a deployment's task."""
        return await GitApi.GET_JOB.call(self._service, api.GetGitJobRequest())

    async def review(self, config: AppConfig, definitions: Iterable[LrpDefinition] = ()) -> None:
        """Raise DomainError if the calling deployment task may not deploy this configuration."""
        request = api.ReviewGitReleaseRequest(config=config, definitions=definitions)
        await GitApi.REVIEW.call(self._service, request)

    async def report(
        self, *, commit: GitCommit | None = None, result: api.GitResult | None = None
    ) -> None:
        """Record the commit or the result of the calling deployment task."""
        await GitApi.REPORT.call(
            self._service, api.ReportGitJobRequest(commit=commit, result=result)
        )
