"""Streams the cluster network to cells, from one index that all streams of a member share."""

import asyncio
from collections.abc import AsyncGenerator, Iterator
from contextlib import suppress

from diegod.internal.v1.ring_pb2 import WatchServicesReply, WatchServicesRequest
from diegod.models.cluster.size import progress_interval_s
from diegod.models.errors import DomainError, Reason
from diegod.raftbbs.api.member_handle import MemberHandle
from diegod.raftbbs.api.service_feed.delivery import DeliveryQueue
from diegod.raftbbs.api.service_feed.live_network import LiveNetwork
from diegod.raftbbs.api.service_feed.subscriber import Subscriber
from diegod.raftbbs.api.service_feed.topics import FeedPosition
from diegod.raftbbs.api.start_queue import StartQueue

PROGRESS_S = 2.0


def snapshot_required() -> DomainError:
    return DomainError(Reason.COMPACTED, "the cluster network cannot be resumed: load it again")


class NetworkStreams:
    def __init__(self, handle: MemberHandle) -> None:
        self._handle = handle
        self._live = LiveNetwork(handle, self._queue_changes)
        self._deliveries = DeliveryQueue()
        self._starts = StartQueue(self._live)
        self._timer: asyncio.TimerHandle | None = None

    async def stream(
        self, request: WatchServicesRequest, cell_id: str
    ) -> AsyncGenerator[bytes, None]:
        """Yield the rows that the cell lacks, and then the changes, as encoded replies."""
        feed, woken = self._handle.member.feed, asyncio.Event()
        subscriber, closures = Subscriber(cell_id, None, woken.set), feed.closures
        feed.on_close[woken.set] = None
        try:
            with self._starts.ticket() as ticket:
                while not await ticket.wait():
                    yield b""  # the cell must not conclude that this member has stopped
                subscriber.position = self._position(request, cell_id)
                interval_s = progress_interval_s(PROGRESS_S, len(self._deliveries))
                for reply in self._replies(subscriber, interval_s, is_due=True):
                    yield reply
            clock = asyncio.get_running_loop().time
            due_at = clock() + interval_s
            while True:
                with suppress(TimeoutError):
                    async with asyncio.timeout_at(due_at):
                        await woken.wait()
                if feed.closures != closures:
                    raise DomainError(feed.close_error.reason, feed.close_error.message)
                is_due = not woken.is_set() or clock() >= due_at
                woken.clear()
                interval_s = progress_interval_s(PROGRESS_S, len(self._deliveries))
                for reply in self._replies(subscriber, interval_s, is_due=is_due):
                    due_at = clock() + interval_s
                    yield reply
        finally:
            del feed.on_close[woken.set]
            self._deliveries.remove(subscriber)

    def _position(self, request: WatchServicesRequest, cell_id: str) -> FeedPosition | None:
        if not request.from_revision:
            return None
        position = FeedPosition(request.from_revision, frozenset(request.served.domains))
        if not self._live.can_resume(cell_id, position, request.policy_digest):
            raise snapshot_required()
        return position

    def _replies(
        self, subscriber: Subscriber, interval_s: float, *, is_due: bool
    ) -> Iterator[bytes]:
        if is_due:
            self._queue_changes()  # domains also expire in an idle cluster
        index, position = self._live.index, subscriber.position
        if position is not None and position.revision < index.topics.oldest:
            raise snapshot_required()
        served = index.cell_domains.of_cell(subscriber.cell_id)
        self._deliveries.note_current(subscriber, served)
        last = WatchServicesReply(
            policy_digest=self._live.policy_digest, progress_ms=int(interval_s * 1000)
        )
        return subscriber.advance(index.topics, served, last, is_due=is_due)

    def _queue_changes(self) -> None:
        index = self._live.index
        index.expire(asyncio.get_running_loop().time())
        for subscriber in self._deliveries.of_cells(index.take_waiting_cells()):
            subscriber.wake()
        if changed := index.topics.take_changed():
            self._deliveries.note_changed(changed)
            if self._timer is None:
                self._deliver()

    def _deliver(self) -> None:
        loop, timer = asyncio.get_running_loop(), self._timer
        for subscriber in self._deliveries.take_due(loop.time()):
            subscriber.wake()
        lag_s = 0.0 if timer is None else max(0.0, loop.time() - timer.when())
        delay_s = self._deliveries.delay_s(lag_s)
        self._timer = None if delay_s is None else loop.call_later(delay_s, self._deliver)
