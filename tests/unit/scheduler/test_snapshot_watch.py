"""The snapshot does not change while it is held, and never shows a partial revision."""

import asyncio
from collections.abc import AsyncIterator, Sequence

import pytest

from diegod.internal.v1.command_pb2 import Command, Outcome
from diegod.internal.v1.ring_pb2 import RenewReply, RenewRequest
from diegod.models.cluster import outages
from diegod.models.timestamps import NS_PER_S, stamp
from diegod.scheduler.snapshot_watch import SnapshotWatch
from diegod.v1.event_pb2 import Standstill, WatchReply, WatchRequest
from diegod.v1.record_pb2 import ActualLrp, Change
from diegod.world import SystemClock
from tests.unit.scheduler.core.rows import a_change, an_instance


class Feed:
    """A BBS whose watch yields only the replies that the test queues."""

    def __init__(self) -> None:
        self.replies: asyncio.Queue[WatchReply] = asyncio.Queue()

    async def watch(self, request: WatchRequest) -> AsyncIterator[WatchReply]:
        while True:
            yield await self.replies.get()

    async def submit(self, commands: Sequence[Command]) -> Sequence[Outcome]:
        raise AssertionError("a bulletin is only read")

    async def renew(self, request: RenewRequest) -> RenewReply:
        raise AssertionError("a bulletin is only read")


async def turns(count: int = 50) -> None:
    for _ in range(count):
        await asyncio.sleep(0)


class RunningWatch:
    """A running `SnapshotWatch` that has loaded an empty snapshot at revision 5."""

    async def __aenter__(self) -> "RunningWatch":
        self.feed = Feed()
        self.settled = 0
        self.snapshot_watch = SnapshotWatch(self.feed, SystemClock(), self._settle)
        self.snapshot_watch.open()
        self._task = asyncio.create_task(self.snapshot_watch.follow())
        await self.feed.replies.put(WatchReply(rows_end=True, revision=5))
        await self.snapshot_watch.until_seen(5)
        return self

    def _settle(self) -> None:
        self.settled += 1

    async def __aexit__(self, *_: object) -> None:
        self._task.cancel()
        await asyncio.gather(self._task, return_exceptions=True)

    async def send(self, *changes: Change) -> None:
        last = changes[-1].revision
        await self.feed.replies.put(WatchReply(changes=changes, revision=last))
        await turns()


def created(number: int, revision: int) -> Change:
    row = an_instance("web", number, ActualLrp.UNCLAIMED, instance_guid=f"i{number}")
    return a_change(row, revision, Change.CREATED)


def test_changes_are_not_applied_while_the_snapshot_is_locked() -> None:
    async def scenario() -> None:
        async with RunningWatch() as at:
            with at.snapshot_watch.held():
                await at.send(created(0, 6), created(1, 7))
                assert at.snapshot_watch.snapshot.instances == {}
                assert at.snapshot_watch.snapshot.revision == 5
                assert at.snapshot_watch.take_touched() == []
            await turns()
            assert list(at.snapshot_watch.snapshot.instances) == ["i0", "i1"]
            assert at.snapshot_watch.snapshot.revision == 7
            assert [key.guid for key in at.snapshot_watch.take_touched()] == ["web"]

    asyncio.run(scenario())


def test_reload_waits_while_the_snapshot_is_locked() -> None:
    async def scenario() -> None:
        async with RunningWatch() as at:
            at.snapshot_watch.is_complete = False
            with at.snapshot_watch.held():
                reply = WatchReply(rows=[created(0, 6)], rows_end=True, revision=6)
                await at.feed.replies.put(reply)
                await turns()
                assert at.snapshot_watch.snapshot.revision == 5
            await turns()
            assert at.snapshot_watch.snapshot.revision == 6

    asyncio.run(scenario())


def test_exception_unlocks_the_snapshot() -> None:
    async def scenario() -> None:
        async with RunningWatch() as at:
            with pytest.raises(ValueError, match="halfway"), at.snapshot_watch.held():
                raise ValueError("halfway")
            await at.send(created(0, 6))
            assert at.snapshot_watch.snapshot.revision == 6

    asyncio.run(scenario())


def test_large_reply_is_applied_in_chunks_of_whole_revisions() -> None:
    """Other tasks run between the chunks, and always see a complete revision."""

    async def scenario() -> None:
        async with RunningWatch() as at:
            changes = [created(number, 6 + number // 30) for number in range(1500)]
            seen: list[tuple[int, int]] = []

            async def observe() -> None:
                while True:
                    snapshot = at.snapshot_watch.snapshot
                    seen.append((snapshot.revision, len(snapshot.instances)))
                    await asyncio.sleep(0)

            observer = asyncio.create_task(observe())
            await at.send(*changes)
            observer.cancel()
            states = list(dict.fromkeys(seen))
            assert states[0] == (5, 0)
            assert states[-1] == (55, 1500)
            assert len(states) > 4
            for revision, count in states:
                assert count == 30 * (revision - 5)

    asyncio.run(scenario())


def test_on_settled_is_called_after_many_changes() -> None:
    async def scenario() -> None:
        async with RunningWatch() as at:
            await at.send(*(created(number, 6 + number) for number in range(4_000)))
            assert at.settled == 0
            await at.send(*(created(number, 6 + number) for number in range(4_000, 8_000)))
            assert at.settled == 1

    asyncio.run(scenario())


def test_outages_are_recorded_and_survive_a_reload() -> None:
    async def scenario() -> None:
        async with RunningWatch() as at:
            outage = Standstill(began_at=stamp(100 * NS_PER_S), ended_at=stamp(900 * NS_PER_S))
            await at.feed.replies.put(WatchReply(standstills=[outage], revision=5))
            await at.send(created(0, 6))
            assert at.snapshot_watch.snapshot.standstills == [outages.Standstill(100, 900)]
            # On a reload, the outages in the first reply apply to the whole new snapshot.
            at.snapshot_watch.is_complete = False
            await at.feed.replies.put(WatchReply(standstills=[outage]))
            await at.feed.replies.put(WatchReply(rows_end=True, revision=9))
            await turns()
            assert at.snapshot_watch.snapshot.revision == 9
            assert at.snapshot_watch.snapshot.standstills == [outages.Standstill(100, 900)]

    asyncio.run(scenario())
