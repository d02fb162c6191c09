"""Simulates a cluster of real Raft engines in virtual time. The seed determines the history.

Each member has a real `Engine` on PySyncObj, and an LMDB environment that is reopened after every
crash. The rest is simulated: each member's clock with its offset and rate, the duration of steps
and snapshots, ordered one-way connections with delays, stalls and resets, crashes, pauses, and
clients. A crash happens before a step's commit, between the commit and sending, or between two
steps. A member whose store was replaced is restarted, as its supervisor would do.

After the faults, a random majority recovers while the other members stay down, and it must make
progress. Then all members run again and must converge. `violations` is empty if every invariant
held.
"""

import heapq
import random
from collections.abc import Callable
from concurrent.futures import Future
from functools import partial
from pathlib import Path
from typing import TypeVar

from diegod.internal.v1.command_pb2 import Members
from diegod.raftbbs.core.cluster.membership import voters
from diegod.raftbbs.raft.api import (
    Fatal,
    LogLimits,
    Proposal,
    Quarantined,
    Replaced,
    StepResult,
    Timing,
)
from diegod.raftbbs.raft.engine import Engine
from diegod.raftbbs.raft.snapshot import Background, inline
from diegod.raftbbs.raft.stalls import CHECK_INTERVAL_S, StallReports
from diegod.raftbbs.store.environment import ReadTransaction, WriteTransaction
from diegod.raftbbs.store.identity import StoreIdentity, Voter, create, load
from diegod.raftbbs.store.members import initial_members
from diegod.world.ids import SeededIds
from tests.sim.raft.faults import CALM, Faults, Mischief
from tests.sim.raft.invariants import Promises
from tests.sim.raft.member import MAP_SIZE, Member
from tests.sim.raft.network import Network
from tests.sim.raft.operator import CHANGE, Operator, apply_change, is_expected

CLOCK_RATE_ERROR = 0.02
PROGRESS_LIMIT_S = 10.0
AGREEMENT_LIMIT_S = 30.0
COPY_S_MAX = 0.2
LAST_FLUSH_S = 0.05

T = TypeVar("T")


class Crash(Exception):  # noqa: N818 - it names an event
    """Raised to crash the member at this point of its step."""


class World:
    """The simulated members, network and clock."""

    def __init__(
        self,
        seed: int | str,
        folder: Path,
        *,
        members: int = 3,
        spares: int = 0,
        engine_class: type[Engine] = Engine,
        timing: Timing | None = None,
        limits: LogLimits | None = None,
    ) -> None:
        self.random = random.Random(seed)
        self.faults = CALM
        self.promises = Promises()
        self.now = 0.0
        self.crashes = 0
        self.snapshots = 0
        """How often a member installed another member's snapshot."""
        self.resumed = 0
        """How often a member resumed an interrupted transfer."""
        self.cut_logs: set[str] = set()
        self.quarantined: dict[str, Quarantined] = {}
        """Members that exited because their state diverged. They are not restarted."""
        self.revived: tuple[str, ...] = tuple("ABCDEFG"[: members + spares])
        self.record = Members()
        """The latest member list that any member has applied."""
        self.operator: Operator | None = None
        self._engine_class = engine_class
        self._timing, self._limits = timing or Timing(), limits or LogLimits()
        self._events: list[tuple[float, int, Callable[[], None]]] = []
        self._event_count = 0
        self._answered_early: set[int] = set()
        self._flushing_for_ever: set[tuple[str, int]] = set()  # member id, start count
        self.members = {each: self._new_member(each, folder) for each in self.revived}
        self.network = Network(self)
        born = self.revived[:members]
        self.stores = {each: f"store-{each}" for each in born}
        """The id of each member's current store."""
        voters = tuple(Voter(each, "", "") for each in born)
        for each in born:
            birth = StoreIdentity("cluster", "sim", each, self.stores[each], voters)
            self.record = initial_members(birth)
            create(self.members[each].folder, birth, durable=False)
            self.boot(each)

    def _new_member(self, who: str, folder: Path) -> Member:
        rate = self.random.uniform(1 - CLOCK_RATE_ERROR, 1 + CLOCK_RATE_ERROR)
        return Member(who, folder / who, self.random.uniform(-1000, 1000), rate)

    @property
    def violations(self) -> list[str]:
        return self.promises.violations

    # Time.

    def at(self, when: float, action: Callable[[], None]) -> None:
        self._event_count += 1
        heapq.heappush(self._events, (max(when, self.now), self._event_count, action))

    def after(self, delay: float, action: Callable[[], None]) -> None:
        self.at(self.now + delay, action)

    def run_for(self, seconds: float, done: Callable[[], bool] = lambda: False) -> bool:
        """Advance the time. Return True as soon as `done` holds."""
        end = self.now + seconds
        while self._events and self._events[0][0] <= end:
            self.now, _, action = heapq.heappop(self._events)
            action()
            if done():
                return True
        self.now = end
        return done()

    # Members.

    def living(self) -> list[Member]:
        return [member for member in self.members.values() if member.engine is not None]

    def leader(self) -> Member | None:
        """Return the running leader with the highest term."""
        leaders = [member for member in self.living() if member.leadership().leads]
        return max(leaders, key=lambda member: member.leadership().term, default=None)

    def boot(self, who: str) -> None:
        """Start a member from its disk, unless it is running or must stay down."""
        member = self.members[who]
        is_away = who not in self.stores or who in self.quarantined
        if member.engine is not None or who not in self.revived or is_away:
            return
        environment, birth = load(member.folder, durable=False, map_size=MAP_SIZE)
        environment.before_commit = self._before_commit
        member.environment, member.state = environment, environment.table("state")
        member.record = environment.table("members")
        member.life += 1
        ids = SeededIds(f"{who}{member.life}{self.random.random()}")
        apply = self._applier(member)
        clock = member.clock(self.now)
        try:
            member.engine = self._engine_class(
                environment,
                birth,
                apply,
                ids,
                clock,
                read_members=self._read_members(member),
                timing=self._timing,
                limits=self._limits,
                background=self._background(member),
            )
        except Crash:
            self.die(member)
            return
        except Fatal as error:
            self.promises.violate(f"{self.now:.3f} s: {who} can't start: {error}")
            self.revived = tuple(each for each in self.revived if each != who)
            self.crash(who)
            return
        member.engine.before_flush = partial(self._release_early, member)
        self.promises.begins_with(who, member.leadership().applied_index, member.applied())
        self.wake(member, self.now)
        for other in self.members:
            if other != who:
                self.network.connect_soon(who, other, 0.05)
                self.network.connect_soon(other, who, 0.05)

    def crash(self, who: str) -> None:
        """Kill a member. Its disk retains the committed data."""
        member = self.members[who]
        if member.environment is None:
            return
        self.crashes += 1
        if member.engine is not None:
            member.engine.close()
        member.environment.close()
        member.engine = member.environment = member.state = None
        member.life += 1
        member.inbox, member.proposals, member.reads = [], [], []
        member.busy_until, member.wake_at = self.now, float("inf")
        for other in self.members:
            if other != who:
                self.network.disconnect(who, other)
                self.network.disconnect(other, who)

    def die(self, member: Member, seconds: float = 2.0) -> None:
        """Crash a member, and restart it after a delay."""
        self.crash(member.id)
        self.after(self.random.uniform(0.05, seconds), lambda: self.boot(member.id))

    def pause(self, who: str, seconds: float) -> None:
        """Pause a member temporarily."""
        member = self.members[who]
        member.busy_until = self.now + seconds
        if self.random.random() < 0.5:  # only its disk is slow
            self._report_stall(member, member.life, StallReports(), self.now)

    def _report_stall(self, member: Member, life: int, reports: StallReports, began: float) -> None:
        if member.engine is None or member.life != life or self.now >= member.busy_until:
            return
        leadership = member.leadership()
        if frame := reports.check(leadership, self.now - began):
            for peer, line in self.network.lines_from(member.id).items():
                self.network.send(member.id, peer, line, frame)
        self.after(CHECK_INTERVAL_S, lambda: self._report_stall(member, life, reports, began))

    def _applier(self, member: Member) -> Callable[[WriteTransaction, int, bytes], bytes]:
        def apply(transaction: WriteTransaction, index: int, command: bytes) -> bytes:
            assert member.state is not None
            self.promises.applies(member.id, index, command)
            if transaction.get(member.state, command) is not None:
                self.promises.violate(f"{command!r} applied twice on {member.id}")
            transaction.put(member.state, command, index.to_bytes(8, "big"))
            if command.startswith(CHANGE):
                self._change_members(member, transaction, index, command)
            return command

        return apply

    def _change_members(
        self, member: Member, transaction: WriteTransaction, index: int, command: bytes
    ) -> None:
        assert member.record is not None
        record = apply_change(self._read_members(member)(transaction), command, index)
        transaction.put(member.record, CHANGE, record.SerializeToString())
        if record.revision > self.record.revision:
            self.record = record

    def _read_members(self, member: Member) -> Callable[[ReadTransaction], Members]:
        def read_members(transaction: ReadTransaction) -> Members:
            assert member.record is not None
            return Members.FromString(transaction.get(member.record, CHANGE) or b"")

        return read_members

    def _background(self, member: Member) -> Background:
        """Run a member's background job after a short delay, unless the member crashes first."""

        def start(work: Callable[[], T]) -> "Future[T]":
            future: Future[T] = Future()
            life = member.life

            def end() -> None:
                if member.life != life:
                    return
                done = inline(work)
                if isinstance(error := done.exception(), Crash):
                    self.die(member)
                elif error is not None:
                    future.set_exception(error)
                else:
                    future.set_result(done.result())

            self.after(self.random.uniform(0, COPY_S_MAX), end)
            return future

        return start

    def _before_commit(self) -> None:
        if self.random.random() < self.faults.crash_before_commit:
            raise Crash

    # Steps.

    def wake(self, member: Member, when: float) -> None:
        """Schedule a member's step for the given time, or later if the member is busy."""
        when = max(when, member.busy_until, self.now)
        if member.engine is None or when >= member.wake_at:
            return
        member.wake_at = when
        life = member.life
        self.at(when, lambda: self._woken(member, life, when))

    def _woken(self, member: Member, life: int, when: float) -> None:
        if member.life != life or member.wake_at != when:
            return
        member.wake_at = float("inf")
        if (member.id, life) in self._flushing_for_ever:
            return
        if self.now < member.busy_until:
            self.wake(member, member.busy_until)
        else:
            self._step(member)

    def _step(self, member: Member) -> None:
        """Run one step, which sometimes receives only the first of the waiting frames."""
        engine = member.engine
        assert engine is not None
        taken = len(member.inbox) if self.random.random() < 0.8 else 1
        inbox, member.inbox = member.inbox[:taken], member.inbox[taken:]
        proposals, member.proposals = member.proposals, []
        reads, member.reads = member.reads, []
        try:
            result = engine.step(inbox, proposals, reads, member.clock(self.now))
        except Crash:
            self._die_in_flush(member)
            return
        except Replaced:
            self.snapshots += 1
            self.die(member, 0.1)
            return
        except Quarantined as error:
            self.quarantined[member.id] = error
            self.crash(member.id)
            return
        except Fatal as error:
            self.promises.violate(f"{self.now:.3f} s: {member.id} stopped: {error}")
            self.die(member)
            return
        self._end_step(member, engine, result)

    def _release_early(self, member: Member, frames, answers) -> None:
        lines = self.network.lines_from(member.id)
        for peer, frame in frames:
            self.network.send(member.id, peer, lines[peer], frame)
        for answer in answers:
            self.promises.answers(answer)
        self._answered_early.update(answer.id for answer in answers)

    def _die_in_flush(self, member: Member) -> None:
        """Crash the member during a flush, late enough for its earlier frames to arrive."""
        life = member.life
        self._flushing_for_ever.add((member.id, life))
        self.after(LAST_FLUSH_S, lambda: self.die(member) if member.life == life else None)

    def _end_step(self, member: Member, engine: Engine, result: StepResult) -> None:
        """Finish a step whose changes are on disk, and send its output after a short delay."""
        if result.leadership.log_first > 1:
            self.cut_logs.add(member.id)
        self.resumed += sum("from byte" in notice for notice in result.notices)
        if result.leadership.leads:
            self.promises.leads(member.id, result.leadership, self.now)
        if self.random.random() < self.faults.crash_after_commit:
            self.die(member)
            return
        member.busy_until = max(member.busy_until, self.now + self.random.uniform(0.0002, 0.004))
        life = member.life
        lines = self.network.lines_from(member.id)
        self.at(member.busy_until, lambda: self._release(member, life, result, lines))
        due = self.now if member.inbox else member.true_time(engine.next_deadline())
        self.wake(member, due)

    def _release(
        self, member: Member, life: int, result: StepResult, lines: dict[str, int]
    ) -> None:
        """Send the step's frames, but only on connections that existed when the step ended."""
        if member.life != life:
            return
        for peer, frame in result.outbox:
            self.network.send(member.id, peer, lines[peer], frame)
        for answer in result.answers:
            if answer.id not in self._answered_early:
                self.promises.answers(answer)
        for read in result.reads:
            applied_index = result.leadership.applied_index
            self.promises.reads(member.id, read.id, read.ok, read.index, applied_index)
        for confirmation in result.confirmations:
            self.promises.confirms(confirmation.id, confirmation.ok)
        for refusal in result.refused:
            if self.operator is not None and is_expected(refusal):
                continue
            self.promises.violate(f"{member.id} refused {refusal.peer}: {refusal.reason}")

    # Clients.

    def propose(self, member: Member) -> bytes:
        """Propose a new command on a member."""
        id_, command = self.promises.new_command()
        member.proposals.append(Proposal(id_, command))
        self.wake(member, self.now)
        return command

    def read(self, member: Member) -> None:
        """Request a linearizable read from a member."""
        member.reads.append(self.promises.new_read())
        self.wake(member, self.now)

    def confirm(self, member: Member) -> None:
        """Request a leadership confirmation from a member."""
        assert member.engine is not None
        id_ = self.promises.new_confirmation(member.leadership().term, self.now)
        member.engine.request_confirmation(id_)
        self.wake(member, self.now)

    # The scenario.

    def run(self, seconds: float, faults: Faults | None = None) -> "World":
        """Run clients under faults, then check a majority alone, and then all members."""
        self.faults = faults or Faults()
        mischief = Mischief(self, self.faults)
        self.run_for(seconds)
        mischief.stop()
        if self.operator is not None:
            self.settle_members(self.operator)
        ids = voters(self.record)
        there = [each for each in ids if each not in self.quarantined]
        self.check_progress_of(tuple(sorted(self.random.sample(there, len(ids) // 2 + 1))))
        self.check_agreement()
        self.close()
        return self

    def settle_members(self, operator: Operator) -> None:
        """Run all members without faults until the pending membership changes complete."""
        operator.stop()
        self.heal(tuple(sorted(self.members)))
        if not self.run_for(AGREEMENT_LIMIT_S, lambda: operator.is_settled() and self._agree()):
            self.promises.violate(f"members do not settle, {self.record}: {self.describe()}")

    def heal(self, who: tuple[str, ...]) -> None:
        """Clear all faults, and run and connect only the given members."""
        self.faults, self.revived = CALM, who
        for each in self.members:
            if each not in who:
                self.crash(each)
        self.network.end_stalls()
        for each in who:
            self.members[each].busy_until = self.now
            self.boot(each)
            self.wake(self.members[each], self.now)
        for source, target in self.network.connections:
            self.network.connect_soon(source, target, 0.1)

    def check_progress_of(self, majority: tuple[str, ...]) -> None:
        """Check that a majority alone acknowledges a write and serves reads."""
        self.heal(majority)
        acknowledged, reads_ok = len(self.promises.acknowledged), self.promises.reads_ok
        if not self._try_until(
            lambda: len(self.promises.acknowledged) > acknowledged + 1, self._propose_to_leader
        ):
            self.promises.violate(f"{majority} made no progress: {self.describe()}")
        elif not self._try_until(
            lambda: self.promises.reads_ok >= reads_ok + len(majority), self._read_everywhere
        ):
            self.promises.violate(f"{majority} answered no reads: {self.describe()}")

    def check_agreement(self) -> None:
        """Check that all members converge to one state, which has every acknowledged write."""
        self.heal(tuple(sorted(self.members)))
        if self.run_for(AGREEMENT_LIMIT_S, self._agree):
            states = {member.id: member.applied() for member in self.living()}
            self.promises.check_states(states)
            # A member that has just installed a snapshot may not have made a step since.
            self.cut_logs |= {each.id for each in self.living() if each.leadership().log_first > 1}
        else:
            self.promises.violate(f"no agreement: {self.describe()}")

    def close(self) -> None:
        """Stop all members."""
        for each in self.members:
            self.crash(each)

    def describe(self) -> str:
        """Summarize each member's state, for a violation message."""
        return "; ".join(f"{member.id} {member.leadership()}" for member in self.living())

    def _try_until(self, done: Callable[[], bool], act: Callable[[], None]) -> bool:
        """Retry an action five times per second, up to the time limit for progress."""
        for _ in range(int(PROGRESS_LIMIT_S * 5)):
            act()
            if self.run_for(0.2, done):
                return True
        return False

    def _propose_to_leader(self) -> None:
        leader = self.leader()
        if leader is not None:
            self.propose(leader)

    def _read_everywhere(self) -> None:
        for member in self.living():
            self.read(member)

    def change_members(self) -> "World":
        """Start an operator who changes the membership until the faults end."""
        self.operator = Operator(self)
        return self

    def _agree(self) -> bool:
        views = [member.leadership() for member in self.living()]
        return (
            len(views) == len(self.stores) - len(self.quarantined)
            and len({view.log_last for view in views}) == 1
            and all(view.applied_index == view.log_last for view in views)
            and any(view.noop_applied for view in views)
        )
