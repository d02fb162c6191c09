"""Polls repositories from the leader, by running a command in their domain's poller.

The results are in memory. Only a changed branch is stored, so an idle poll writes nothing.
"""

import asyncio
from collections.abc import Sequence

from google.protobuf.message import DecodeError

from diegod.models import limits
from diegod.models.cluster.epochs import epoch_of
from diegod.models.errors import DomainError, Reason
from diegod.models.git.branches import POLLER, has_too_many_branches, observe
from diegod.models.git.remotes import COMMIT_ID, is_branch_name
from diegod.models.hints.invisible_characters import in_one_line
from diegod.raftbbs.api.git.connections import GitConnections
from diegod.raftbbs.api.git.polls import PollStatus
from diegod.raftbbs.controllers.commands import run_command
from diegod.raftbbs.core.resources.scoped_names import lrp_in
from diegod.rpc.dialer import Dialer
from diegod.specs.git.workloads import POLL_COMMAND
from diegod.v1.container_pb2 import ExecBeginning
from diegod.v1.git_pb2 import GitConnection, GitPoll, GitPolls
from diegod.world import Clock, Ids

#: The input of one command must fit the 512 KiB that a cell buffers.
_BATCH = 20
_TIMEOUT_S = 100.0
_TOO_MANY = (
    f"more than {limits.GIT_BRANCHES_MAX} branches match the patterns of the previews. "
    "Delete some, or narrow the patterns with diegod app previews --branch"
)


class GitPolling:
    def __init__(self, connections: GitConnections, dialer: Dialer, clock: Clock, ids: Ids) -> None:
        self._connections, self._handle = connections, connections.handle
        self._dialer, self._clock, self._ids = dialer, clock, ids
        self.statuses: dict[tuple[str, str], PollStatus] = {}

    def status(self, connection: GitConnection) -> PollStatus:
        return self.statuses.setdefault((connection.domain, connection.app), PollStatus())

    async def poll(self, connections: Sequence[GitConnection]) -> None:
        """Poll connections of a single domain. Raises DomainError if a result cannot be stored."""
        for first in range(0, len(connections), _BATCH):
            batch, started = connections[first : first + _BATCH], self._clock.monotonic()
            results = await self._results(batch[0].domain, [*map(_query, batch)])
            for connection, result in zip(batch, results, strict=True):
                await self._apply(connection, result, started)

    async def _apply(self, polled: GitConnection, result: GitPoll, started: float) -> None:
        async with self._connections.changing(polled.domain, polled.app) as save:
            status, now = self.status(polled), self._clock.wall()
            if started < status.started or _query(save.connection) != _query(polled):
                return
            status.failing_since = status.failing_since if status.error else now
            status.started, status.at, status.error = started, now, _error_of(result, polled)
            status.is_readable = not result.error
            if not status.error:
                status.preview_error = _TOO_MANY if has_too_many_branches(result) else ""
                with self._handle.state() as state:
                    observe(save.connection, result, epoch_of(state.counters().revision), now)

    async def lacks_branch(self, connection: GitConnection, name: str) -> bool:
        """Return False if the repository cannot be read."""
        query = GitPoll(remote=connection.remote, branch=name)
        (result,) = await self._results(connection.domain, [query])
        return not result.error and name not in result.heads

    async def _results(self, domain: str, queries: Sequence[GitPoll]) -> Sequence[GitPoll]:
        try:
            results = (await self.exchange(domain, GitPolls(polls=queries))).polls
            if len(results) == len(queries):
                return results
            why = "its output is incomplete"
        except DomainError as error:
            why = error.message
        return [GitPoll(error=f"the LRP {POLLER} cannot poll: {why}")] * len(queries)

    async def exchange(self, domain: str, given: GitPolls) -> GitPolls:
        """Run the poller's program. Raises DomainError."""
        try:
            async with asyncio.timeout(_TIMEOUT_S):
                return GitPolls.FromString(await self._run(domain, given.SerializeToString()))
        except (TimeoutError, DecodeError):
            raise DomainError(Reason.FAILED, "it has not responded") from None

    async def _run(self, domain: str, given: bytes) -> bytes:
        begin = ExecBeginning(
            instance_guid=self._instance(domain),
            conversation_id=self._ids.new_id(),
            command=POLL_COMMAND,
        )
        result = await run_command(self._handle, self._dialer, begin, given, _TIMEOUT_S)
        if result.exit_status:
            errors = result.errors[-200:].decode(errors="replace")
            raise DomainError(Reason.FAILED, f"exit status {result.exit_status} {errors}")
        return result.output

    def _instance(self, domain: str) -> str:
        with self._handle.state() as state:
            if (poller := lrp_in(state, domain, POLLER)) is None:
                why = "it does not exist. Run diegod app connect again"
                raise DomainError(Reason.RESOURCE_NOT_FOUND, why)
            for each in state.instances(poller.process_guid):
                if (
                    each.state == each.RUNNING
                    and each.presence != each.SUSPECT
                    and not each.stopping
                ):
                    return each.instance_guid
        why = f"it is not running. See diegod explain {POLLER} -d {domain}"
        raise DomainError(Reason.RESOURCE_NOT_FOUND, why)


def _query(connection: GitConnection) -> GitPoll:
    branch, patterns = connection.source.branch, connection.previews.patterns
    return GitPoll(remote=connection.remote, branch=branch, patterns=patterns)


def _error_of(result: GitPoll, polled: GitConnection) -> str:
    """Return the error of a poll, or "".

    An empty repository is an error too, so that no preview is removed if a server loses its data.
    """
    if result.error:
        return in_one_line(result.error, 400)
    if not all(is_branch_name(k) and COMMIT_ID.fullmatch(v) for k, v in result.heads.items()):
        return "the list of branches is not valid"
    if result.branch not in result.heads or polled.source.branch not in ("", result.branch):
        missing = f"branch {polled.source.branch}" if polled.source.branch else "default branch"
        return f"the repository has no {missing}"
    return ""
