"""RingService/WatchServices: streams all services and their instances, and then every change.

There are two views. Routers receive what a proxy needs: all services with ports, and their running
instances. Cells receive what their containers may reach (`network_stream`).
"""

from collections.abc import AsyncGenerator, AsyncIterator, Iterator, Sequence
from contextlib import aclosing

from diegod.internal.v1.ring_pb2 import WatchServicesReply, WatchServicesRequest
from diegod.models.cluster.oldest_release import is_old_feed_reader
from diegod.models.definitions import features
from diegod.models.errors import DomainError, Reason
from diegod.models.settings.keys import DASHBOARD_HOST
from diegod.raftbbs.api.internal.old_nodes import OldNodes
from diegod.raftbbs.api.member_handle import MemberHandle, unhurried
from diegod.raftbbs.api.service_feed.network_stream import PROGRESS_S, NetworkStreams
from diegod.raftbbs.api.service_feed.rows import ROWS_PER_REPLY, add_proxy_rows
from diegod.raftbbs.api.service_feed.withheld_routes import adapt
from diegod.raftbbs.core.formats import is_private_by_default
from diegod.raftbbs.core.resources.settings import setting_value
from diegod.raftbbs.feed import FeedWatcher, Interest
from diegod.raftbbs.store.state import StateView
from diegod.rpc.handlers import Handlers
from diegod.security.identity import Principal, Role
from diegod.v1.record_pb2 import ActualLrp, Change, Domain

_INTEREST = Interest(frozenset({"desired_lrp", "actual_lrp", "domain"}))
#: With error pages, a few hundred rows would exceed the message size that a router accepts.
_ROUTE_BYTES_PER_REPLY = 1024 * 1024


class ServiceWatch:
    def __init__(self, handle: MemberHandle, old_nodes: OldNodes) -> None:
        self._old_nodes = old_nodes
        self._handle = handle
        self._network = NetworkStreams(handle)

    def handlers(self) -> Handlers:
        return {"diegod.internal.v1.RingService/WatchServices": self.watch}

    async def watch(
        self, request: WatchServicesRequest, caller: Principal
    ) -> AsyncIterator[WatchServicesReply | bytes]:
        self._old_nodes.require_supported(caller, is_old=is_old_feed_reader(request.features))
        if not 0 < request.from_revision <= self._handle.member.feed.revision:
            await self._handle.read(stale=False)
        if caller.role is Role.CELL and features.CLUSTER_NETWORK in request.features:
            async with aclosing(self._network.stream(request, caller.id)) as stream:
                async for encoded in stream:
                    yield encoded
            return
        supported = frozenset(request.features)
        async with aclosing(self._for_proxies(request.from_revision)) as replies:
            async for reply in replies:
                with self._handle.state() as state:
                    if not supported >= features.ROUTER_FEATURES:
                        adapt(reply, supported, state)
                    reply.is_private_by_default = is_private_by_default(state)
                    reply.dashboard_host = setting_value(state, DASHBOARD_HOST)
                yield reply

    async def _for_proxies(self, from_revision: int) -> AsyncGenerator[WatchServicesReply, None]:
        feed = self._handle.member.feed
        # Subscribe before reading, so that concurrent changes are queued.
        watcher = feed.subscribe(_INTEREST)
        try:
            position = from_revision
            async for reply in self._initial_replies(from_revision):
                position = max(position, reply.revision)
                yield reply
            async for reply in self._live(watcher, position):
                yield reply
        finally:
            feed.unsubscribe(watcher)

    async def _initial_replies(self, from_revision: int) -> AsyncIterator[WatchServicesReply]:
        async def told(state: StateView) -> AsyncGenerator[WatchServicesReply, None]:
            counters = state.counters()
            if from_revision and from_revision < counters.compacted:
                raise DomainError(
                    Reason.COMPACTED, f"revision {from_revision} is no longer retained"
                )
            reply = WatchServicesReply()
            changes = state.changes_after(from_revision) if from_revision else _rows(state)
            revision = route_bytes = 0
            async for change in unhurried(changes):
                # A router applies each reply at once, so a moved route's changes stay together.
                is_same_command = 0 != revision == change.revision
                is_full = len(reply.services) + len(reply.instances) >= ROWS_PER_REPLY
                if (is_full or route_bytes >= _ROUTE_BYTES_PER_REPLY) and not is_same_command:
                    yield reply
                    reply, route_bytes = WatchServicesReply(), 0
                add_proxy_rows(reply, change)
                route_bytes += _route_bytes(change)
                revision = change.revision
            reply.rows_end = not from_revision
            reply.revision = max(from_revision, counters.revision)
            yield reply

        async for reply in self._handle.sent(told, WatchServicesReply.ByteSize):
            yield reply

    async def _live(self, watcher: FeedWatcher, position: int) -> AsyncIterator[WatchServicesReply]:
        """Yield the entries after the position, and a progress marker when idle."""
        feed = self._handle.member.feed
        while True:
            seen = feed.revision
            entry = await watcher.next(PROGRESS_S)
            if entry is None:
                position = max(position, seen)
                yield WatchServicesReply(revision=position)
            elif entry.revision > position:
                reply = _reply(entry.changes, position)
                position = entry.revision
                if reply.services or reply.instances or reply.maintenance:
                    reply.revision = position
                    yield reply


def _route_bytes(change: Change) -> int:
    maintenance = sum(each.ByteSize() for each in change.domain.maintenance)
    return change.desired_lrp.routes.ByteSize() + maintenance


def _reply(changes: Sequence[Change], after: int) -> WatchServicesReply:
    reply = WatchServicesReply()
    for change in changes:
        if change.revision > after:
            add_proxy_rows(reply, change)
    return reply


def _rows(state: StateView) -> Iterator[Change]:
    tables, transaction = state.tables, state.transaction
    for domain in state.scan(Domain):
        yield Change(verb=Change.CREATED, domain=domain)
    for _, desired in tables.desired_lrps.scan(transaction):
        yield Change(verb=Change.CREATED, desired_lrp=desired)
    for _, actual in tables.actual_lrps.scan(transaction):
        if actual.state == ActualLrp.RUNNING:
            yield Change(verb=Change.CREATED, actual_lrp=actual)
