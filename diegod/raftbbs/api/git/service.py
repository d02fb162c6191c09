"""The methods of GitService that users and the dashboard call."""

import hmac
from collections.abc import Callable
from copy import deepcopy
from typing import Any

from diegod.models import limits
from diegod.models.cluster.epochs import epoch_of
from diegod.models.errors import DomainError, Problem, Reason
from diegod.models.git import branches
from diegod.models.git.remotes import connection_problems, git_server, preview_problems
from diegod.models.git.status_api import status_problems
from diegod.models.lifecycle.apps import app_key
from diegod.models.settings.keys import DASHBOARD_HOST
from diegod.raftbbs.api.auth.user_certificates import certificate_of
from diegod.raftbbs.api.git.connections import GitConnections, find_connection
from diegod.raftbbs.api.git.credentials import NO_CA, preview_obstacle
from diegod.raftbbs.api.git.obstacles import deployment_obstacle
from diegod.raftbbs.api.git.polls import Polls
from diegod.raftbbs.api.git.preview_protection import access_note
from diegod.raftbbs.api.member_handle import invalid
from diegod.raftbbs.api.workloads.apps import key_fields
from diegod.raftbbs.core.apps.git import is_connected
from diegod.raftbbs.core.resources.settings import setting_value
from diegod.rpc.handlers import Handlers
from diegod.security.identity import Principal
from diegod.security.ssh_keys import new_key_pair
from diegod.specs.git.flags import add_flags
from diegod.v1 import git_pb2 as api
from diegod.world import Clock, Ids

_SERVICE = "diegod.v1.GitService"


class GitService:
    def __init__(
        self,
        connections: GitConnections,
        polls: Polls,
        poll_soon: Callable[[str, str], None],
        clock: Clock,
        ids: Ids,
    ) -> None:
        self._connections, self._handle = connections, connections.handle
        self._polls, self._poll_soon, self._clock, self._ids = polls, poll_soon, clock, ids

    def handlers(self) -> Handlers:
        return {
            f"{_SERVICE}/Connect": self.connect,
            f"{_SERVICE}/Disconnect": self.disconnect,
            f"{_SERVICE}/SetPreviews": self.set_previews,
            f"{_SERVICE}/Deploy": self.deploy,
            f"{_SERVICE}/Get": self.get,
            f"{_SERVICE}/Notify": self.notify,
        }

    async def connect(self, request: api.ConnectGitRequest, caller: Principal) -> api.GitReply:
        domain, name = await self._key(request)
        self._check_connect(request)
        if request.check_only:
            return api.GitReply()
        async with self._connections.changing(domain, name, caller, request) as save:
            connection, save.connects = save.connection, True
            with self._handle.state() as state:
                is_same = is_connected(state, connection)
                epoch = epoch_of(state.counters().revision)
            if not is_same or request.remote.url != connection.remote.url:
                flags = deepcopy(connection.flags) if is_same else api.GitPushFlags()
                branches.disconnect(connection, self._clock.wall())
                connection.flags.CopyFrom(flags)
                connection.ClearField("unposted_statuses")
                connection.webhook_secret = self._ids.new_id()
            # A poll can have found the default branch since the client read the connection.
            # The next one finds it again, and deploys only another commit.
            if not request.source.branch:
                connection.source.branch = ""
            branch, is_moved = connection.branch, request.source != connection.source
            if (
                is_moved
                or not branch.app
                or request.flags.ByteSize()
                or request.HasField("request")
            ):
                branch.request.CopyFrom(request.request)
                branch.request.by, branch.head, connection.epoch = str(caller), "", epoch
            branch.name, branch.domain, branch.app = request.source.branch, domain, name
            branch.ClearField("retained")
            connection.source.CopyFrom(request.source)
            connection.connected_by.CopyFrom(_user(caller))
            if request.flags.ByteSize():
                add_flags(connection.flags, request.flags)
            _set_remote(connection, request.remote)
            _set_statuses(connection, request)
            _check_size(connection)
        status = self._polls.status(connection)
        status.post_error, status.next_post, status.posts_failing_since = "", 0.0, 0.0
        return self._reply(domain, name)

    def _check_connect(self, request: api.ConnectGitRequest) -> None:
        if problems := [*connection_problems(request.remote, request.source)]:
            raise invalid(problems)
        if problems := [*status_problems(request.statuses, request.remote)]:
            raise invalid(problems)
        with self._handle.state() as state:
            if state.authority() is None:
                raise DomainError(Reason.INVALID_STATE_TRANSITION, NO_CA)

    async def disconnect(
        self, request: api.DisconnectGitRequest, caller: Principal
    ) -> api.GitReply:
        key = await self._key(request)
        async with self._connections.changing(*key, caller, request) as save:
            reply = self._reply(*key)
            branches.disconnect(save.connection, self._clock.wall())
        return reply

    async def set_previews(
        self, request: api.SetGitPreviewsRequest, caller: Principal
    ) -> api.GitReply:
        key = await self._key(request)
        async with self._connections.changing(*key, caller, request) as save:
            self._connected(*key)
            connection = save.connection
            if request.previews.domain != connection.previews.domain:
                branches.disable_previews(connection, self._clock.wall())
            if request.HasField("previews"):
                connection.previews.CopyFrom(request.previews)
                connection.previews.enabled_by.CopyFrom(_user(caller))
                self._check_previews(connection)
        self._poll_soon(*key)
        return self._reply(*key)

    def _check_previews(self, connection: api.GitConnection) -> None:
        if problems := [*preview_problems(connection.previews)]:
            raise invalid(problems)
        _check_size(connection)
        domain, key = connection.previews.domain, (connection.domain, connection.app)
        with self._handle.state() as state:
            for each in state.scan(api.GitConnection):
                is_shared = each.previews.domain == domain and (each.domain, each.app) != key
                if is_shared or each.domain == domain:
                    why = f"app {each.app} of domain {each.domain} already uses domain {domain}"
                    raise DomainError(Reason.RESOURCE_CONFLICT, why)
            if why := preview_obstacle(state, connection):
                raise DomainError(Reason.RESOURCE_CONFLICT, why)

    async def deploy(self, request: api.DeployGitRequest, caller: Principal) -> api.GitReply:
        key = await self._key(request)
        before = self._reply(*key)
        if name := request.check_branch:
            if await self._polls.lacks_branch(self._connected(*key), name):
                kept = f"{request.name} still follows {before.connection.source.branch}"
                why = f"the repository has no branch {name}, so {kept}. A tag cannot be followed"
                raise DomainError(Reason.RESOURCE_CONFLICT, why)
            return before
        if why := before.obstacle or (request.branch and before.preview_obstacle):
            raise DomainError(Reason.RESOURCE_CONFLICT, f"{request.name} is not deployed: {why}")
        await self._polls.poll([self._connected(*key)])
        if not request.HasField("request"):
            return self._reply(*key)
        if why := self._reply(*key).poll_error:
            raise DomainError(Reason.RESOURCE_CONFLICT, f"cannot read the repository: {why}")
        async with self._connections.changing(*key, caller, request) as save:
            branch = _requested_branch(save.connection, request.branch)
            known = before.connection.last_deployment
            branches.request_deployment(branch, request.request, str(caller), known)
        return self._reply(*key)

    async def get(self, request: api.GetGitRequest, caller: Principal) -> api.GitReply:
        return self._reply(*await self._key(request))

    async def notify(self, request: api.NotifyGitRequest, caller: Principal) -> api.NotifyGitReply:
        """Authenticate a webhook, and schedule a poll.

        The body is never parsed. An unknown app gets the same error as a wrong signature.
        """
        key = await self._key(request)
        with self._handle.state() as state:
            found = state.get(api.GitConnection, app_key(*key)) or api.GitConnection()
        secret = found.webhook_secret.encode()
        signature = hmac.digest(secret, request.body, "sha256").hex().encode()
        given = request.signature.removeprefix("sha256=").encode()
        is_valid = hmac.compare_digest(signature, given)
        if not (secret and (is_valid or hmac.compare_digest(secret, request.token.encode()))):
            raise DomainError(Reason.PERMISSION_DENIED, "the webhook's URL or secret is wrong")
        self._poll_soon(*key)
        return api.NotifyGitReply()

    async def _key(self, request: Any) -> tuple[str, str]:
        fields = key_fields(request.domain, request.name)
        await self._connections.require_leader()
        return fields["domain"], fields["name"]

    def _connected(self, domain: str, name: str) -> api.GitConnection:
        with self._handle.state() as state:
            return find_connection(state, domain, name)

    def _reply(self, domain: str, name: str) -> api.GitReply:
        connection = self._connected(domain, name)
        connection.remote.ssh_key = connection.remote.token = ""
        if connection.HasField("statuses"):
            connection.statuses.token = ""
        status = self._polls.status(connection)
        with self._handle.state() as state:
            host = setting_value(state, DASHBOARD_HOST)
            reply = api.GitReply(
                connection=connection,
                poll_error=status.error,
                is_readable=status.is_readable,
                obstacle=deployment_obstacle(state, connection),
                preview_obstacle=preview_obstacle(state, connection) or status.preview_error,
                status_error=status.post_error if connection.HasField("statuses") else "",
                preview_access=access_note(state, connection),
                webhook_url=host and f"https://{host}/hooks/git/{domain}/{name}",
            )
        if status.at:
            reply.polled_at.seconds = int(status.at)
        return reply


def _user(caller: Principal) -> api.GitUser:
    own = certificate_of(caller)
    return api.GitUser(
        name=caller.id, certificate_id=own.certificate_id, issued_at_s=own.issued_at_s
    )


def _set_remote(connection: api.GitConnection, given: api.GitRemote) -> None:
    remote = connection.remote
    remote.url, remote.token = given.url, given.token or remote.token
    remote.ca_pem = given.ca_pem or remote.ca_pem
    remote.host_keys[:] = [*(given.host_keys or remote.host_keys)]
    if problems := [*connection_problems(remote, connection.source)]:
        raise invalid(problems)
    if git_server(remote.url).is_ssh and not remote.ssh_key:
        if not remote.host_keys:
            raise invalid([Problem("host_keys", "is required for SSH")])
        remote.ssh_key, public = new_key_pair()
        connection.public_key = f"{public} diegod-{connection.app}"


def _set_statuses(connection: api.GitConnection, request: api.ConnectGitRequest) -> None:
    settings = deepcopy(connection.statuses)
    settings.MergeFrom(request.statuses)
    connection.ClearField("statuses")
    if request.disable_statuses or not settings.ByteSize():
        return
    if not settings.token:
        raise invalid([Problem("statuses.token", "is required. Pass --status-token-stdin")])
    if problems := [*status_problems(settings, connection.remote)]:
        raise invalid(problems)
    connection.statuses.CopyFrom(settings)


def _check_size(connection: api.GitConnection) -> None:
    size = sum(x.ByteSize() for x in (connection.source, connection.flags, connection.previews))
    if size > limits.GIT_FLAGS_BYTES_MAX:
        why = f"have {size} bytes, but the limit is {limits.GIT_FLAGS_BYTES_MAX}. Use secrets"
        raise invalid([Problem("flags", why)])


def _requested_branch(connection: api.GitConnection, name: str) -> api.GitBranch:
    branch = branches.find_branch(connection, name)
    if branch is None or not branch.head:
        why = f"{connection.app} follows no branch {name!r}. See diegod app previews"
        raise DomainError(Reason.RESOURCE_NOT_FOUND, why)
    is_preview = branches.is_preview(connection, branch)
    if is_preview and not branches.has_preview_capacity(connection, branch):
        why = f"{connection.app} has {limits.GIT_PREVIEWS_MAX} previews, which is the limit"
        raise DomainError(Reason.RESOURCE_CONFLICT, f"{why}. Remove one with diegod app rm")
    return branch
