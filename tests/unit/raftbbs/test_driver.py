"""The tick driver: ordered results, clean shutdown, and fatal failures."""

import asyncio
import threading
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from itertools import count
from pathlib import Path

import pytest

from diegod.internal.v1.command_pb2 import Command, Members, UpsertDomain
from diegod.models.errors import Reason
from diegod.raftbbs.driver import LoopDriver, ThreadDriver
from diegod.raftbbs.member import Member
from diegod.raftbbs.tick import Inbox, TickResult
from diegod.world import SystemClock
from tests.unit.raftbbs.bbs import ANN, Parts, parts, refused


class Running:
    def __init__(self, made: Parts, member: Member, task: "asyncio.Task[None]") -> None:
        self.parts, self.member, self.task = made, member, task
        self.failures: list[BaseException] = []


@asynccontextmanager
async def threaded(folder: Path) -> AsyncIterator[Running]:
    made = parts(folder)
    failures: list[BaseException] = []
    driver = ThreadDriver(made.ticking, SystemClock(), failures.append)
    member = Member(made.birth, made.environment, made.tables, made.log.leadership(), driver.wake)
    run = Running(made, member, asyncio.create_task(driver.run(member)))
    run.failures = failures
    try:
        yield run
    finally:
        run.task.cancel()
        await asyncio.gather(run.task, return_exceptions=True)
        made.environment.close()


async def _wait_until_idle(member: Member) -> None:
    """Wait until the member is the leader. After that, it makes no writes of its own."""
    async with asyncio.timeout(5):
        while not member.leadership.noop_applied:
            await asyncio.sleep(0.001)


def _write(member: Member, name: str) -> "asyncio.Task[object]":
    command = Command(by=str(ANN), upsert_domain=UpsertDomain(domain=name))
    return asyncio.ensure_future(member.submit([command]))


async def test_many_concurrent_writes_and_reads_all_complete(tmp_path: Path) -> None:
    async with threaded(tmp_path / "m1") as run:
        await _wait_until_idle(run.member)
        async with asyncio.timeout(10):
            writes = [_write(run.member, f"d{number}") for number in range(200)]
            reads = [asyncio.ensure_future(run.member.barrier()) for _ in range(200)]
            await asyncio.gather(*writes, *reads)
        assert run.member.counters().revision == 200
        assert run.member.feed.revision == 200


async def test_a_read_on_the_event_loop_never_sees_a_partial_tick(tmp_path: Path) -> None:
    async with threaded(tmp_path / "m1") as run:
        await _wait_until_idle(run.member)
        commands = [
            Command(by=str(ANN), upsert_domain=UpsertDomain(domain=f"d{n}")) for n in range(10)
        ]
        writing = asyncio.gather(*(run.member.submit(commands) for _ in range(20)))
        seen = {0}
        while not writing.done():
            seen.add(run.member.counters().revision % 10)
            await asyncio.sleep(0)
        await writing
        assert seen == {0}


@pytest.mark.parametrize(
    ("command", "is_early"),
    [
        (Command(by=str(ANN), desire_task={"task": {"task_guid": "job", "domain": "d"}}), True),
        (Command(by=str(ANN), upsert_domain={"domain": "d"}), False),
    ],
)
async def test_a_task_is_acknowledged_during_its_rows_flush_but_a_read_waits(
    tmp_path, command, is_early
):
    async with threaded(tmp_path / "m1") as run:
        await _wait_until_idle(run.member)
        await _write(run.member, "first")
        await run.member.barrier()
        flushing, go_on, flushes = threading.Event(), threading.Event(), count(1)

        def hold_the_second() -> None:  # the first flush is for the log entry
            if next(flushes) == 2:
                flushing.set()
                go_on.wait(20)

        run.parts.environment.before_commit = hold_the_second
        write = asyncio.ensure_future(run.member.submit([command]))
        await asyncio.to_thread(flushing.wait, 20)
        read = asyncio.ensure_future(run.member.barrier())
        await asyncio.wait([read], timeout=0.05)
        seen = write.done(), read.done(), run.member.feed.revision
        go_on.set()
        await read
        assert seen == (is_early, False, 1)
        assert run.member.counters().revision == (await write)[0].revision == 2


@pytest.mark.integration
async def test_shutdown_waits_for_the_tick_in_progress(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The wait has no timeout, because the store is closed next."""
    async with threaded(tmp_path / "m1") as run:
        await _wait_until_idle(run.member)
        begun, go_on = threading.Event(), threading.Event()
        tick = run.parts.ticking.tick
        ended = []

        def slow(inbox: Inbox, monotonic_s: float, wall_s: float) -> TickResult:
            begun.set()
            go_on.wait(20)
            result = tick(inbox, monotonic_s, wall_s)
            ended.append(True)
            return result

        monkeypatch.setattr(run.parts.ticking, "tick", slow)
        await asyncio.to_thread(begun.wait, 5)
        run.task.cancel()
        await asyncio.wait([run.task], timeout=5.5)
        assert not run.task.done()
        go_on.set()
        await asyncio.wait([run.task], timeout=5)
        assert run.task.cancelled()
        assert ended
        assert not any(each.name == "tick" for each in threading.enumerate())
        assert run.failures == []


@pytest.mark.integration
async def test_a_slow_flush_is_reported_and_the_next_tick_gets_the_waiting_frames(
    tmp_path, monkeypatch
):
    async with threaded(tmp_path / "m1") as run:
        await _wait_until_idle(run.member)
        sent, inboxes, go_on = asyncio.Queue(), [], threading.Event()
        run.member.send = lambda _, frame: sent.put_nowait(frame)
        tick = run.parts.ticking.tick

        def slow_with_writes(inbox, *times):
            if inboxes or inbox.submissions:
                inboxes.append(inbox)
                go_on.wait(20)
            return tick(inbox, *times)

        monkeypatch.setattr(run.parts.ticking, "tick", slow_with_writes)
        write = _write(run.member, "d")
        frame = await asyncio.wait_for(sent.get(), 20)
        run.member.received("m2", frame)
        go_on.set()
        await write
        await run.member.barrier()
        assert frame.busy.leads
        assert inboxes[1].frames == [("m2", frame)]


@pytest.mark.integration
async def test_a_blocked_member_rejects_requests_until_its_flush_returns(tmp_path, monkeypatch):
    monkeypatch.setattr("diegod.raftbbs.member.BLOCKED_S", 0.2)
    async with threaded(tmp_path / "m1") as run:
        member, go_on = run.member, threading.Event()
        await _wait_until_idle(member)
        member.note_step(60)
        assert member.leadership.leads, "the clients of a single member have no alternative"
        member.members = Members(members=[*member.members.members, {"member_id": "m2"}])
        run.parts.environment.before_commit = lambda: go_on.wait(20)
        try:
            assert (await refused(_write(member, "d"))).reason is Reason.UNKNOWN_OUTCOME
            for request in (member.barrier(), _write(member, "e")):
                assert (await refused(request)).reason is Reason.UNAVAILABLE
        finally:
            go_on.set()
        async with asyncio.timeout(5):
            while not member.leadership.leads:
                await asyncio.sleep(0.01)
        await _write(member, "f")


async def test_a_failed_tick_is_reported_and_stops_the_driver(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with threaded(tmp_path / "m1") as run:
        await _wait_until_idle(run.member)
        broken = OSError("the disk is gone")

        def failing(inbox: Inbox, monotonic_s: float, wall_s: float) -> TickResult:
            raise broken

        monkeypatch.setattr(run.parts.ticking, "tick", failing)
        async with asyncio.timeout(5):
            while not run.failures:
                await asyncio.sleep(0.01)
        assert run.failures[0] is broken


async def test_an_error_while_delivering_results_is_reported_as_a_failure(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Otherwise watchers would silently miss changes that are on disk."""
    async with threaded(tmp_path / "m1") as run:
        await _wait_until_idle(run.member)
        broken = RuntimeError("a watcher's fault")

        def failing(revision: int, changes: object) -> None:
            raise broken

        monkeypatch.setattr(run.member.feed, "publish", failing)
        writing = _write(run.member, "d")
        async with asyncio.timeout(5):
            while not run.failures:
                await asyncio.sleep(0.01)
        assert run.failures[0] is broken
        writing.cancel()


async def test_a_failure_stops_a_driver_that_ticks_on_the_event_loop(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    made = parts(tmp_path / "m1")
    driver = LoopDriver(made.ticking, SystemClock())
    member = Member(made.birth, made.environment, made.tables, made.log.leadership(), driver.wake)

    def failing(inbox: Inbox, monotonic_s: float, wall_s: float) -> TickResult:
        raise OSError("the disk is gone")

    monkeypatch.setattr(made.ticking, "tick", failing)
    try:
        with pytest.raises(OSError, match="gone"):
            await asyncio.wait_for(driver.run(member), 5)
    finally:
        made.environment.close()
