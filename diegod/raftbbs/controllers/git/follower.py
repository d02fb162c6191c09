"""The leader's loop that polls the connections, starts deployments, and manages previews."""

import asyncio
from collections.abc import Sequence
from contextlib import suppress

import structlog

from diegod.internal.v1.command_pb2 import Command
from diegod.models.errors import DomainError, Reason
from diegod.models.git.branches import all_branches, running_deployment
from diegod.raftbbs.api.git.connections import GitConnections
from diegod.raftbbs.api.git.obstacles import deployment_obstacle
from diegod.raftbbs.api.git.preview_protection import protection_updates
from diegod.raftbbs.api.member_handle import unhurried
from diegod.raftbbs.controllers.git import steps
from diegod.raftbbs.controllers.git.alarms import git_alarms
from diegod.raftbbs.controllers.git.polling import GitPolling
from diegod.raftbbs.controllers.git.posting import StatusPosting
from diegod.raftbbs.controllers.git.preview_removal import remove_owned
from diegod.raftbbs.core.cluster.backups import stored_backups
from diegod.rpc.dialer import Dialer
from diegod.rpc.handlers import Handlers
from diegod.security.identity import Principal, Role
from diegod.v1.cluster_pb2 import Alarm
from diegod.v1.git_pb2 import GitConnection
from diegod.v1.record_pb2 import Change
from diegod.world import Clock, Ids

_POLL_EVERY_S = 60.0
#: The shortest time between the polls that a domain's webhooks cause.
_SOON_S = 1.0
_IDLE_S, _BUSY_S = 5.0, 0.5
_ALARMS_MAX = 100

_log = structlog.get_logger("bbs")


class GitFollower:
    def __init__(self, connections: GitConnections, dialer: Dialer, clock: Clock, ids: Ids) -> None:
        self.connections, self._handle = connections, connections.handle
        self.polling = GitPolling(connections, dialer, clock, ids)
        self.posting = StatusPosting(connections, self.polling, clock)
        self._posts: dict[str, asyncio.Task[None]] = {}  # by domain
        self._clock, self._ids = clock, ids
        self._soon: set[tuple[str, str]] = set()
        #: The polls in progress or in their pause, by domain and interval.
        self._polls: dict[tuple[str, float], asyncio.Task[None]] = {}
        #: The domain and name of each preview, and of each app that has one.
        self._watched: set[tuple[str, str]] = set()
        self._alarms: list[Alarm] = []
        self._handle.member.alarm_sources.append(lambda: self._alarms)

    def poll_soon(self, domain: str, app: str) -> None:
        self._soon.add((domain, app))
        self.connections.changed.set()

    async def keep_following(self, api: Handlers) -> None:
        self._handle.member.feed.listeners[self._notice] = None
        try:
            while True:
                self.connections.changed.clear()
                is_busy = await self._review(api)
                with suppress(TimeoutError):
                    async with asyncio.timeout(_BUSY_S if is_busy else _IDLE_S):
                        await self.connections.changed.wait()
        finally:
            del self._handle.member.feed.listeners[self._notice]
            for each in (*self._polls.values(), *self._posts.values()):
                each.cancel()

    def _notice(self, _revision: int, changes: Sequence[Change]) -> None:
        lrps = (each.desired_lrp for each in changes)
        if self._watched and any((each.domain, each.app) in self._watched for each in lrps):
            self.connections.changed.set()

    async def _review(self, api: Handlers) -> bool:
        """Return whether anything is in progress."""
        found: list[GitConnection] = []
        if self._handle.member.leadership.leads:
            async with self._handle.snapshot() as state:
                if not stored_backups(state).is_drill:  # it must neither deploy nor post a status
                    found = [each async for each in unhurried(state.scan(GitConnection))]
        self._watched = {
            (x.domain, x.app) for each in found if each.preview_branches for x in all_branches(each)
        }
        alarms: list[Alarm] = []
        polled: dict[str, list[GitConnection]] = {}
        for each in found:
            await asyncio.sleep(0)
            with suppress(DomainError):  # a preview that remains open causes an alarm
                await self._protect_previews(each)
            with self._handle.state() as state:
                alarms += git_alarms(state, each, self.polling.status(each), self._clock.wall())
                if each.remote.url and not deployment_obstacle(state, each):
                    polled.setdefault(each.domain, []).append(each)
            try:
                await self.advance(each, api)
            except DomainError as error:
                if error.reason is not Reason.RESOURCE_CONFLICT:
                    _log.info(
                        "git.step_failed", domain=each.domain, app=each.app, why=error.message
                    )
        self._alarms = alarms[:_ALARMS_MAX]
        self._start_polls(polled)
        self._start_posts(found)
        branches = (branch for each in found for branch in all_branches(each))
        return bool(self._soon or self._posts) or any(map(running_deployment, branches))

    async def advance(self, connection: GitConnection, api: Handlers) -> None:
        """Update a connection: record results, start a deployment, and remove old previews.

        Raises DomainError.
        """
        member, now = self._handle.member, self._clock.wall()
        async with self.connections.changing(connection.domain, connection.app) as save:
            known = [each for each in all_branches(save.connection) if each.head]
            with self._handle.state() as state:
                steps.settle(state, save, now)
                quota_mb = member.quotas.default.memory_mb
                steps.start_next(state, save, self._ids.new_id, now, quota_mb)
        if not all(each.head for each in known):  # a deployment was superseded
            self.poll_soon(connection.domain, connection.app)
        for branch in save.connection.preview_branches:
            if branch.HasField("removing_since"):
                # The step is retried, and repeated failures cause an alarm.
                with suppress(DomainError):
                    await remove_owned(self._handle, api, self._user(connection), branch)

    async def _protect_previews(self, connection: GitConnection) -> None:
        with self._handle.state() as state:
            updates = [*protection_updates(state, connection)]
        if updates:
            by, cause = str(self._user(connection)), f"the protection of app {connection.app}"
            commands = [Command(desire_lrp=each, by=by, cause=cause) for each in updates]
            await self._handle.member.submit(commands)

    def _user(self, connection: GitConnection) -> Principal:
        cluster = self._handle.member.identity.cluster_name
        return Principal(cluster, Role.USER, connection.connected_by.name)

    def _start_polls(self, by_domain: dict[str, list[GitConnection]]) -> None:
        """Start the polls that are due.

        A webhook has its own poll, so that it does not wait for a slow server of another app.
        """
        keys = {(each.domain, each.app) for some in by_domain.values() for each in some}
        self._soon &= keys
        self.polling.statuses = {k: v for k, v in self.polling.statuses.items() if k in keys}
        for key in [key for key, task in self._polls.items() if task.done()]:
            self._polls.pop(key).result()
        for domain, connections in by_domain.items():
            soon = [each for each in connections if (domain, each.app) in self._soon]
            for some, interval_s in ((soon, _SOON_S), (connections, _POLL_EVERY_S)):
                if some and (domain, interval_s) not in self._polls:
                    self._soon.difference_update((domain, each.app) for each in some)
                    poll = self._poll(some, interval_s)
                    self._polls[domain, interval_s] = asyncio.create_task(poll)

    def _start_posts(self, connections: Sequence[GitConnection]) -> None:
        """Post for one app of a domain at a time, so that the poller has memory for its polls."""
        for domain in [key for key, task in self._posts.items() if task.done()]:
            self._posts.pop(domain).result()
        for each in sorted(connections, key=lambda each: self.polling.status(each).next_post):
            if each.domain not in self._posts and self.posting.is_due(each):
                self._posts[each.domain] = asyncio.create_task(self._post(each))

    async def _post(self, connection: GitConnection) -> None:
        with suppress(DomainError):  # the statuses are posted again
            await self.posting.post(connection)

    async def _poll(self, connections: Sequence[GitConnection], interval_s: float) -> None:
        next_at = self._clock.monotonic() + interval_s
        with suppress(DomainError):  # the next leader polls again
            await self.polling.poll(connections)
        await asyncio.sleep(next_at - self._clock.monotonic())
        self.connections.changed.set()
