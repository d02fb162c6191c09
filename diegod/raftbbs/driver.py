"""Drivers that run a member's ticks: in a dedicated thread, or on the event loop.

LMDB binds a write transaction to its thread, so one thread runs all ticks for the lifetime of the
process. If a tick fails, the process exits. The tick has acknowledged nothing and is not retried.
"""

import asyncio
import threading
from collections.abc import Callable
from dataclasses import replace
from functools import partial

from diegod.raftbbs import failpoints
from diegod.raftbbs.member import Member
from diegod.raftbbs.raft.api import Leadership
from diegod.raftbbs.raft.stalls import STALL_S, StallReports
from diegod.raftbbs.tick import Inbox, Ticking, TickResult
from diegod.world import Clock

#: The maximum time between ticks, so that a clock jump cannot stall the log.
_SLEEP_S_MAX = 0.5
_TOLD_EVERY_S = 1.0


class LoopDriver:
    """Runs ticks on the event loop, for the single-threaded simulation with virtual time."""

    def __init__(self, ticking: Ticking, clock: Clock) -> None:
        self._ticking = ticking
        self._clock = clock
        self._woken = asyncio.Event()

    def wake(self) -> None:
        self._woken.set()

    async def run(self, member: Member) -> None:
        self._ticking.release_early(member.deliver_early)
        while True:
            await self._due()
            self._woken.clear()
            result = self._ticking.tick(member.take(), self._clock.monotonic(), self._clock.wall())
            member.deliver(result)

    async def _due(self) -> None:
        left_s = self._ticking.next_deadline() - self._clock.monotonic()
        if left_s <= 0:
            await asyncio.sleep(0)
            return
        try:
            async with asyncio.timeout(min(left_s, _SLEEP_S_MAX)):
                await self._woken.wait()
        except TimeoutError:
            return


class ThreadDriver:
    """Runs ticks in a thread. Results are delivered on the event loop, in order."""

    def __init__(
        self, ticking: Ticking, clock: Clock, on_failure: Callable[[BaseException], None]
    ) -> None:
        self._ticking = ticking
        self._clock = clock
        self._on_failure = on_failure
        self._condition = threading.Condition()
        self._handed_over: Inbox | None = None
        self._stopping = False
        self._tick_began_s: float | None = None
        self._told: tuple[Leadership, int] | None = None
        self._told_at_s = 0.0
        self._loop = asyncio.get_running_loop()
        self._woken = asyncio.Event()
        self._idle = asyncio.Event()
        self._idle.set()
        self._deliver: Callable[[TickResult], None] = lambda result: None

    def wake(self) -> None:
        self._woken.set()

    async def run(self, member: Member) -> None:
        """Pass the inbox to the thread whenever it is idle.

        In between, the thread ticks automatically.
        """
        self._deliver = member.deliver
        self._ticking.release_early(partial(self._deliver_early, member))
        thread = threading.Thread(target=self._tick_for_ever, name="tick", daemon=True)
        thread.start()
        reporting = asyncio.create_task(self._report_stalls(member))
        try:
            while True:
                await self._woken.wait()
                await self._idle.wait()
                self._woken.clear()
                self._idle.clear()
                self._hand_over(member.take())
        finally:
            reporting.cancel()
            self._stop()
            # Wait for the last tick without a timeout, because the store must not be closed during
            # a tick.
            await asyncio.to_thread(thread.join)

    async def _report_stalls(self, member: Member) -> None:
        reports, step_s = StallReports(), 0.0
        while True:
            await asyncio.sleep(reports.pause_s(step_s) if len(member.members.members) > 1 else 1.0)
            began_s = self._tick_began_s
            step_s = 0.0 if began_s is None else self._clock.monotonic() - began_s
            member.note_step(step_s)
            if frame := reports.check(member.leadership, step_s):
                for each in member.members.members:
                    member.send(each.member_id, frame)

    def _hand_over(self, inbox: Inbox) -> None:
        with self._condition:
            self._handed_over = inbox
            self._condition.notify()

    def _stop(self) -> None:
        with self._condition:
            self._stopping = True
            self._condition.notify()

    def _tick_for_ever(self) -> None:
        try:
            has_stalled = False
            while not self._stopping:
                inbox = self._next_inbox(has_stalled=has_stalled)
                self._tick_began_s = began_s = self._clock.monotonic()
                result = self._ticking.tick(inbox or Inbox(), began_s, self._clock.wall())
                self._tick_began_s = None
                has_stalled = self._clock.monotonic() - began_s >= STALL_S
                free = inbox is not None
                if not free and self._is_old(result):
                    continue
                # Use a single call, because waking the loop costs more than the callback itself.
                self._loop.call_soon_threadsafe(self._bring_back, result, free)
        except BaseException as error:
            self._on_failure(error)

    def _is_old(self, result: TickResult) -> bool:
        """Whether a result has nothing new to deliver, such as a single member's heartbeat.

        One result per second is delivered anyway, to update the clocks.
        """
        now = self._clock.monotonic()
        news = replace(result.leadership, round=0, confirmed_round=0), result.links_seen
        if result.is_quiet and news == self._told and now < self._told_at_s + _TOLD_EVERY_S:
            return True
        self._told, self._told_at_s = news, now
        return False

    def _deliver_early(self, member: Member, result: TickResult) -> None:
        def deliver() -> None:
            try:
                member.deliver_early(result)
            except Exception as error:
                self._on_failure(error)

        self._loop.call_soon_threadsafe(deliver)

    def _bring_back(self, result: TickResult, free: bool) -> None:
        """Deliver a tick's result on the event loop.

        An error is fatal, because a partial delivery would lose replies and changes.

        `free`: the thread has processed its inbox, and can accept another.
        """
        try:
            self._deliver(result)
            # Runs after the woken tasks have sent their replies.
            self._loop.call_soon(failpoints.passes, "after_release")
        except Exception as error:
            self._on_failure(error)
        if free:
            self._idle.set()

    def _next_inbox(self, *, has_stalled: bool) -> Inbox | None:
        """Return the next inbox, or None at the next deadline.

        After a stall, deadlines have passed, and the frames that renew them wait on the event loop.
        """
        with self._condition:
            if self._handed_over is None and not self._stopping:
                left_s = self._ticking.next_deadline() - self._clock.monotonic()
                if has_stalled:
                    self._loop.call_soon_threadsafe(self.wake)
                    left_s = _SLEEP_S_MAX
                self._condition.wait(max(0.0, min(left_s, _SLEEP_S_MAX)))
            inbox, self._handed_over = self._handed_over, None
            return inbox
