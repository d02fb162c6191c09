"""Posts the statuses of commits, by running a command in their domain's poller."""

from collections.abc import Sequence

from diegod.models.definitions.repeated_fields import remove_where
from diegod.models.errors import DomainError
from diegod.models.git.branches import POLLER
from diegod.models.git.status_api import status_post
from diegod.models.hints.invisible_characters import in_one_line
from diegod.models.settings.keys import DASHBOARD_HOST
from diegod.raftbbs.api.git.connections import GitConnections
from diegod.raftbbs.controllers.git.polling import GitPolling
from diegod.raftbbs.core.resources.settings import setting_value
from diegod.v1.git_pb2 import GitConnection, GitPolls, GitPost
from diegod.world import Clock

_BATCH = 10
_RETRY_S, _RETRY_S_MAX = 60.0, 3600.0
#: The server rejects the client, and can ban one that continues.
_DENIED = (401, 403, 429)
#: The server has rejected this one status. GitLab also responds with 400 to a repeated one.
_INVALID = (400, 422)
_HINTS = {
    401: "The token is wrong or has expired",
    403: "The token may not write statuses",
    404: "The token has no access to the repository, or --server-url is wrong",
}


class StatusPosting:
    def __init__(self, connections: GitConnections, polling: GitPolling, clock: Clock) -> None:
        self._connections, self._polling, self._clock = connections, polling, clock

    def is_due(self, connection: GitConnection) -> bool:
        is_paused = self._clock.monotonic() < self._polling.status(connection).next_post
        return bool(connection.unposted_statuses) and not is_paused

    async def post(self, connection: GitConnection) -> None:
        """Post the newest statuses. Raises DomainError if the result cannot be stored."""
        batch = connection.unposted_statuses[-_BATCH:]
        with self._connections.handle.state() as state:
            host = setting_value(state, DASHBOARD_HOST)
        posts = [status_post(connection, each, host) for each in batch]
        status = self._polling.status(connection)
        results = [*await self._results(connection.domain, posts)]
        for number, result in enumerate(results):
            fallback = status_post(connection, batch[number], host, can_skip=False)
            if result.status in _INVALID and fallback != posts[number]:
                results[number], *_ = await self._results(connection.domain, [fallback])
        # If the token works, 404 means that the server no longer has the commit.
        final = (*_INVALID, 404) if any(map(_is_posted, results)) else _INVALID
        pairs = zip(batch, results, strict=False)
        done = [each for each, result in pairs if _is_posted(result) or result.status in final]
        status.post_error = next((_error(x) for x in results if not _is_posted(x)), "")
        status.posts_failing_since = status.posts_failing_since or self._clock.wall()
        failing_s = self._clock.wall() - status.posts_failing_since
        status.next_post = self._clock.monotonic() + _pause_s(results, failing_s)
        async with self._connections.changing(connection.domain, connection.app) as save:
            remove_where(save.connection.unposted_statuses, done.__contains__)
        if len(done) == len(batch):
            status.next_post = status.posts_failing_since = 0.0

    async def _results(self, domain: str, posts: Sequence[GitPost]) -> Sequence[GitPost]:
        try:
            if results := (await self._polling.exchange(domain, GitPolls(posts=posts))).posts:
                return results
            why = "its output is incomplete"
        except DomainError as error:
            why = error.message
        return [GitPost(error=f"the LRP {POLLER} cannot post: {why}")]


def _pause_s(results: Sequence[GitPost], failing_s: float) -> float:
    """Return the pause after a failure. It doubles while the server rejects the client."""
    is_denied = any(each.status in _DENIED for each in results)
    grown_s = min(_RETRY_S + failing_s, _RETRY_S_MAX) if is_denied else _RETRY_S
    return max(grown_s, *(each.retry_after_s for each in results))


def _is_posted(result: GitPost) -> bool:
    return 200 <= result.status < 300


def _error(result: GitPost) -> str:
    if not result.status:
        return in_one_line(result.error, 400)
    moved = "Redirects are not followed: connect the repository's current URL"
    hint = moved if 300 <= result.status < 400 else _HINTS.get(result.status, "")
    if result.retry_after_s or result.status == 429:
        hint = "The token has reached its rate limit"
    return f"the server has responded with {result.status}. {hint}".removesuffix(". ")
