"""Slow reads do not block the tick, the event loop or other reads."""

import asyncio
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from diegod.internal.v1.command_pb2 import Command, DesireTask, UpsertDomain
from diegod.models.errors import DomainError, Reason
from diegod.raftbbs.api import member_handle
from diegod.raftbbs.api.cluster.cells import CellService
from diegod.raftbbs.api.member_handle import unhurried
from diegod.raftbbs.api.workloads.watch import EventService
from diegod.v1 import cell_pb2, task_pb2
from diegod.v1.event_pb2 import WatchRequest
from diegod.v1.record_pb2 import Task
from tests.unit.raftbbs.bbs import ANN, C1, Bbs, collected, refusal_of_stream, refused, running


async def _tasks(bbs: Bbs, count: int) -> None:
    commands = [
        Command(by=str(ANN), desire_task=DesireTask(task=Task(task_guid=f"t{n}", domain="d")))
        for n in range(count)
    ]
    await bbs.member.submit(commands)


class Turns:
    """A counter of how often the event loop runs other tasks."""

    def __init__(self) -> None:
        self.count = 0

    async def __aenter__(self) -> "Turns":
        self._task = asyncio.create_task(self._keep_counting())
        await asyncio.sleep(0)
        return self

    async def __aexit__(self, *error: object) -> None:
        self._task.cancel()
        await asyncio.gather(self._task, return_exceptions=True)

    async def _keep_counting(self) -> None:
        while True:
            self.count += 1
            await asyncio.sleep(0)


async def test_iterating_over_many_rows_yields_to_the_event_loop() -> None:
    async with Turns() as turns:
        rows = [row async for row in unhurried(iter(range(5000)))]
    assert rows == list(range(5000))
    assert turns.count >= 10


async def test_a_search_that_finds_nothing_does_not_stop_the_heartbeats(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        await _tasks(bbs, 3000)
        for replies in (
            bbs.tasks.list(task_pb2.ListTasksRequest(domain="none", stale=True), ANN),
            CellService(bbs.handle).list(cell_pb2.ListCellsRequest(stale=True), ANN),
        ):
            async with Turns() as turns:
                await collected(replies)
            assert turns.count >= 5


@pytest.mark.integration
async def test_stalled_clients_leave_an_lmdb_reader_slot_for_the_tick(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """LMDB has 126 reader slots, and the member exits if a tick cannot get one."""
    monkeypatch.setattr(member_handle, "AHEAD_BYTES_MAX", 0)
    async with running(tmp_path / "m1") as bbs:
        await bbs.with_cell(C1)
        await _tasks(bbs, 10)
        request = task_pb2.ListTasksRequest(stale=True, page_size=1)
        listings: list[AsyncIterator[task_pb2.ListTasksReply]] = [
            bbs.tasks.list(request, ANN) for _ in range(200)
        ]
        stalled = [asyncio.ensure_future(anext(listing)) for listing in listings]
        try:
            await asyncio.wait(stalled, timeout=1)
            assert sum(each.done() for each in stalled) == member_handle.OPEN_SNAPSHOTS_MAX
            with bbs.handle.state() as state:
                assert state.task("t1") is not None
            await bbs.done(ANN, upsert_domain=UpsertDomain(domain="d"))
            for listing in listings[: member_handle.OPEN_SNAPSHOTS_MAX]:
                await listing.aclose()  # type: ignore[attr-defined]
            await asyncio.wait(stalled[: 2 * member_handle.OPEN_SNAPSHOTS_MAX], timeout=5)
            assert sum(each.done() for each in stalled) >= 2 * member_handle.OPEN_SNAPSHOTS_MAX
        finally:
            for each in stalled:
                each.cancel()
            await asyncio.gather(*stalled, return_exceptions=True)
            for listing in listings:
                await listing.aclose()  # type: ignore[attr-defined]


async def test_a_read_is_linearizable_unless_a_stale_read_is_requested(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A member that cannot prove that it is up to date serves only stale reads."""
    async with running(tmp_path / "m1") as bbs:
        await _tasks(bbs, 2)
        no_leader = DomainError(Reason.UNAVAILABLE, "no leader")

        async def barrier() -> None:
            raise no_leader

        monkeypatch.setattr(bbs.member, "barrier", barrier)
        tasks, cells = bbs.tasks, CellService(bbs.handle)
        for fresh in (
            tasks.get(task_pb2.GetTaskRequest(task_guid="t1"), ANN),
            collected(tasks.list(task_pb2.ListTasksRequest(), ANN)),
            collected(cells.list(cell_pb2.ListCellsRequest(), ANN)),
            cells.get(cell_pb2.GetCellRequest(cell_id="c1"), ANN),
            collected(EventService(bbs.handle).watch(WatchRequest(), ANN)),
        ):
            assert await refused(fresh) is no_leader
        stale = await tasks.get(task_pb2.GetTaskRequest(task_guid="t1", stale=True), ANN)
        assert stale.task.task_guid == "t1"
        assert await collected(tasks.list(task_pb2.ListTasksRequest(stale=True), ANN))


async def _results(bbs: Bbs, count: int) -> None:
    """Create completed tasks, each with a result of the maximum size."""
    result = "r" * 10_000
    commands = [
        Command(
            by=str(ANN),
            desire_task=DesireTask(task=Task(task_guid=f"t{n}", domain="d", failure_reason=result)),
        )
        for n in range(count)
    ]
    for start in range(0, count, 20):
        await bbs.member.submit(commands[start : start + 20])


async def test_a_page_never_exceeds_the_default_message_limit_of_clients(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        await _results(bbs, 450)
        listing = bbs.tasks.list(task_pb2.ListTasksRequest(), ANN)
        pages = await collected(listing)
        assert sum(len(page.tasks) for page in pages) == 450
        assert all(page.ByteSize() < 4 << 20 for page in pages)
        request = task_pb2.ListTasksRequest(page_token=pages[0].page_token)
        rest = await collected(bbs.tasks.list(request, ANN))
        assert [task for page in rest for task in page.tasks] == [
            task for page in pages[1:] for task in page.tasks
        ]


async def test_a_stalled_client_of_a_small_list_holds_no_reader_slot(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        await _tasks(bbs, 1200)
        listing = bbs.tasks.list(task_pb2.ListTasksRequest(), ANN)
        await anext(listing)
        assert _readers(bbs) == 0
        assert sum([len(page.tasks) async for page in listing]) == 700


async def test_a_stalled_client_of_a_large_list_is_disconnected(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(member_handle, "SLOW_READER_TIMEOUT_S", 0.0)
    async with running(tmp_path / "m1") as bbs:
        await _results(bbs, 600)
        for listing in (
            bbs.tasks.list(task_pb2.ListTasksRequest(), ANN),
            EventService(bbs.handle).watch(WatchRequest(), ANN),
        ):
            await anext(listing)
            async with asyncio.timeout(10):
                while _readers(bbs):
                    await asyncio.sleep(0.01)
            assert await refusal_of_stream(listing) is Reason.UNAVAILABLE


def _readers(bbs: Bbs) -> int:
    """Count the slots in LMDB's reader table that hold a snapshot."""
    listed = bbs.member.environment._environment.readers()
    return sum(line.split()[-1] != "-" for line in listed.splitlines()[1:])
