"""The interface of a BBS member to the rest of its process: submit, read, renew and watch.

It runs on the event loop and puts requests in an inbox. A driver (`driver.py`) passes the inbox to
the next tick and delivers the results back here. The driver is a dedicated thread in production,
and the event loop itself in the simulation.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from typing import TypeVar

from diegod.internal.v1.command_pb2 import Command, Members, Outcome
from diegod.internal.v1.raft_pb2 import RaftFrame
from diegod.models.cluster.size import timeout_factor
from diegod.models.errors import DomainError, Reason
from diegod.raftbbs.core.cluster.agreement import Comparison
from diegod.raftbbs.core.cluster.leases import Key
from diegod.raftbbs.core.cluster.load_limits import (
    LoadLimits,
    MemberLoad,
    is_store_nearly_full,
    refusal,
    retry_after_s,
    short_of_disk,
    space_error,
)
from diegod.raftbbs.core.cluster.membership import find
from diegod.raftbbs.feed import Feed
from diegod.raftbbs.quota_ledger import QuotaLedger
from diegod.raftbbs.raft.api import Leadership, RaftRole
from diegod.raftbbs.request_batcher import RequestBatcher
from diegod.raftbbs.store.counters import Counters
from diegod.raftbbs.store.environment import Environment
from diegod.raftbbs.store.identity import META_TABLE, StoreIdentity, known_store
from diegod.raftbbs.store.members import effective
from diegod.raftbbs.store.rekeying import RekeyingProgress
from diegod.raftbbs.store.state import StateView
from diegod.raftbbs.store.tables import Tables
from diegod.raftbbs.tick import (
    Inbox,
    LinkChange,
    Renewal,
    TickResult,
    TransferRequest,
)
from diegod.raftbbs.write_queue import Submission
from diegod.telemetry.health import Durations
from diegod.v1.cluster_pb2 import Alarm
from diegod.v1.history_pb2 import FailingSite

T = TypeVar("T")

#: A member closes its watches after this long without contact with a leader.
SILENCE_S = 2.0
#: After a step has run for this long, the others have replaced this member if it was the leader.
BLOCKED_S = 5.0


class Member:
    def __init__(
        self,
        identity: StoreIdentity,
        environment: Environment,
        tables: Tables,
        leadership: Leadership,
        wake: Callable[[], None],
        limits: LoadLimits | None = None,
    ) -> None:
        self.identity = identity
        self.tables = tables
        self.environment = environment
        self.feed = Feed()
        self.quotas = QuotaLedger()
        self.leadership = leadership
        self.step_s = 0.0  # how long the current step has been running
        self.leased_cells = 0
        self.clock_offset_s = 0.0
        self.clock_offsets_s: Mapping[str, float] = {}  # by responding voter
        self.clock_alarms: Sequence[str] = ()
        self.free_disk_bytes = environment.free_disk_bytes()
        self.store_room_bytes = environment.available_bytes()
        """The store's free space. The member's loops refresh it periodically."""
        self.send: Callable[[str, RaftFrame], None] = lambda peer, frame: None
        self.refuse: Callable[[str, str], None] = lambda peer, reason: None
        self.fail: Callable[[Exception], None] = lambda error: None
        self.note: Callable[[str], None] = lambda notice: None
        self.follow: Callable[[Members], None] = lambda members: None
        self.rekey_progress: Callable[[], RekeyingProgress] = RekeyingProgress
        self.transfer_target: Callable[[str], str] = lambda requested: requested
        self._wake = wake
        self._limits = limits or LoadLimits()
        self._queued_bytes = 0
        self._queued_at: dict[int, float] = {}  # by submission, the oldest first
        self._renewals = RequestBatcher(self._release_renewals)
        self._submissions = RequestBatcher(self._release_submissions)
        self.noted_alarms: dict[str, str] = {}
        """Other alarms, one sentence each, by kind, such as "certificate of cell/c1"."""
        #: Each returns its current alarms, with their fixes. They must not block.
        self.alarm_sources: list[Callable[[], Sequence[Alarm]]] = []
        self.failing_sites: Sequence[FailingSite] = ()
        self.write_durations = Durations()
        self.backup_taken_at = 0.0  # the wall time of the last verified automatic backup
        self.saved_before_upgrade = ""  # the path of that snapshot, while it is retained
        #: Returns the interval of off-site backups and the time of the last one, if they are on.
        self.offsite_schedule: Callable[[], tuple[float, float] | None] = lambda: None
        self._beside = ThreadPoolExecutor(1, "beside")  # its thread starts on first use
        self._inbox = Inbox()
        self._submitted: dict[int, asyncio.Future[Sequence[Outcome]]] = {}
        self._reading: dict[int, list[asyncio.Future[None]]] = {}
        self._renewing: dict[int, asyncio.Future[bool]] = {}
        self._readers: list[asyncio.Future[None]] = []
        self._unseen_links: deque[str] = deque()  # peers whose link change no tick has seen yet
        self._links_seen = 0
        self._number = 0
        self._meta = environment.table(META_TABLE)
        self._transferring: dict[int, asyncio.Future[None]] = {}
        with environment.begin_read() as transaction:
            state = StateView(tables, transaction)
            self.feed.start_at(state.counters().revision)
            self.members = effective(identity, state.members())

    @property
    def leader_address(self) -> str:
        leader = find(self.members, self.leadership.leader_id)
        return "" if leader is None else leader.address

    @property
    def is_member(self) -> bool:
        """Whether this member's own member list includes it, with its current store."""
        known = find(self.members, self.identity.member_id)
        return known is not None and known.store_id in ("", self.identity.store_id)

    def store_of(self, member_id: str) -> str:
        """Return the ID of a member's store, or "" if it is unknown."""
        known = find(self.members, member_id)
        if known is not None and known.store_id:
            return known.store_id
        if member_id == self.identity.member_id:
            return self.identity.store_id
        with self.environment.begin_read() as transaction:
            return known_store(transaction, self._meta, member_id)

    @property
    def load(self) -> MemberLoad:
        """This member's current load."""
        known = self.leadership
        backlog = known.log_last - known.applied_index
        return MemberLoad(
            len(self._submitted),
            self._queued_bytes,
            backlog,
            self.free_disk_bytes,
            self.store_room_bytes,
        )

    @property
    def is_short_of_disk(self) -> bool:
        """Whether this member rejects new workloads because its disk is nearly full."""
        return short_of_disk(self.load, self._limits)

    @property
    def is_short_of_space(self) -> bool:
        """Whether this member's disk or store is too full for new workloads."""
        return self.is_short_of_disk or is_store_nearly_full(self.load, self._limits)

    @property
    def alarms(self) -> list[str]:
        """This member's alarms for operators, one sentence each."""
        return [each.what for each in self.own_alarms if not (each.is_host_fault or each.domain)]

    @property
    def own_alarms(self) -> list[Alarm]:
        noted = [_noted(finder, self.noted_alarms[finder]) for finder in sorted(self.noted_alarms)]
        if is_store_nearly_full(self.load, self._limits):
            what = (
                f"the store of {self.identity.member_id} is close to its size limit "
                f"({self.environment.map_size >> 20} MB) and rejects new workloads: raise "
                "max_store_mb under [bbs] and restart the member, or delete completed tasks"
            )
            noted.insert(0, Alarm(kind="store", what=what))
        if self.is_short_of_disk:
            free_mb, needed_mb = self.free_disk_bytes >> 20, self._limits.free_disk_bytes >> 20
            what = (
                f"{self.identity.member_id} has {free_mb} MB of free disk space, and rejects new "
                f"workloads until {needed_mb} MB are free"
            )
            fix = f"free disk space in the data directory of {self.identity.member_id}"
            noted.insert(0, Alarm(kind="disk", what=what, fix=fix))
        return [*noted, *(alarm for source in self.alarm_sources for alarm in source())]

    def counters(self) -> Counters:
        with self.environment.begin_read() as transaction:
            return StateView(self.tables, transaction).counters()

    def last_comparison(self) -> Comparison | None:
        with self.environment.begin_read() as transaction:
            return StateView(self.tables, transaction).last_comparison()

    async def submit(self, commands: Sequence[Command], gather_s: float = 0.0) -> Sequence[Outcome]:
        """Submit commands, and return one outcome for each.

        Waits up to `gather_s` for other commands to share the log entry.

        Raises NOT_LEADER, UNAVAILABLE or RESOURCE_EXHAUSTED if nothing was applied, and otherwise
        UNKNOWN_OUTCOME.
        """
        if not self.leadership.leads:
            raise self.not_leader()
        submission = Submission(self._next(), commands)
        if reason := refusal(submission.kinds, self.load, self._limits):
            wait_s = retry_after_s(self.load, self._limits)
            raise DomainError(Reason.RESOURCE_EXHAUSTED, reason, retry_after_s=wait_s)
        number, size = submission.id, len(submission.encoded)
        clock = asyncio.get_running_loop().time
        began_at = self._queued_at[number] = clock()
        self._submissions.add(submission, gather_s)
        self._queued_bytes += size
        try:
            return await self._answer(self._submitted, number)
        except DomainError as error:
            raise self._with_leader_address(error) from None
        finally:
            self._queued_bytes -= size
            del self._queued_at[number]
            self.write_durations.note(clock() - began_at)

    def space_error(self, command: Command) -> str:
        """Return why the disk or the store is too full for this command, or ""."""
        return space_error({command.WhichOneof("command") or ""}, self.load, self._limits)

    def queue_delay_s(self) -> float:
        """Return how long the oldest unanswered write has waited."""
        now = asyncio.get_running_loop().time()
        return now - next(iter(self._queued_at.values()), now)

    async def barrier(self) -> None:
        """Wait until this member has applied every write that was acknowledged before the call."""
        reader: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._readers.append(reader)
        self._wake()
        await reader

    async def renew(self, key: Key, sequence: int, gather_s: float = 0.0) -> bool:
        """Whether the lease is held, as confirmed by a majority after the call.

        The renewal waits up to `gather_s` for others, which then share one confirmation.
        """
        if not self.leadership.leads:
            raise self.not_leader()
        number = self._next()
        self._renewals.add(Renewal(number, key, sequence), gather_s)
        try:
            return await self._answer(self._renewing, number)
        except DomainError as error:
            raise self._with_leader_address(error) from None

    def _release_renewals(self, renewals: list[Renewal]) -> None:
        self._inbox.renewals += renewals
        self._wake()

    def _release_submissions(self, submissions: list[Submission]) -> None:
        self._inbox.submissions += submissions
        self._wake()

    async def transfer(self, to: str) -> None:
        """Transfer the leadership and wait for the result.

        Raises if this member remains the leader.
        """
        number = self._next()
        self._inbox.transfers.append(TransferRequest(number, to))
        self._wake()
        await self._answer(self._transferring, number)

    async def apart(self, work: Callable[[], T]) -> T:
        """Run a long read of the store in a background thread.

        Jobs run one at a time, concurrently with the ticks.
        """
        running = asyncio.get_running_loop().run_in_executor(self._beside, work)
        return await asyncio.shield(running)

    def delay_campaigns(self, delay_s: float) -> None:
        """Leave elections to other members for this long. It applies with the next input."""
        self._inbox.campaign_delay_s = delay_s

    def shrink_store(self) -> None:
        """Replace the store with a compacted copy at the next tick. The process then exits."""
        self._inbox.shrink = True
        self._wake()

    async def close(self) -> None:
        """Wait until no background job is reading the store."""
        await asyncio.to_thread(self._beside.shutdown, cancel_futures=True)

    def received(self, peer: str, frame: RaftFrame) -> None:
        self._inbox.frames.append((peer, frame))
        self._wake()

    def connected(self, peer: str) -> None:
        self._link_changed(LinkChange(peer, up=True))

    def disconnected(self, peer: str) -> None:
        self._link_changed(LinkChange(peer, up=False))

    def _link_changed(self, change: LinkChange) -> None:
        self._inbox.links.append(change)
        self._unseen_links.append(change.peer)
        self._wake()

    def take(self) -> Inbox:
        """Return and reset the inbox, which is the next tick's input. The driver calls this."""
        inbox, self._inbox = self._inbox, Inbox()
        if self._readers:
            number = self._next()
            self._reading[number], self._readers = self._readers, []
            inbox.reads.append(number)
        return inbox

    def deliver(self, result: TickResult) -> None:
        """Deliver a tick's result. The driver calls this on the event loop."""
        self.leadership = result.leadership
        self.leased_cells = result.leased_cells
        self.clock_offset_s = result.clock_offset_s
        self.clock_offsets_s = result.clock_offsets_s
        self.clock_alarms = result.clock_alarms
        self._send(result)
        if result.members is not None:
            self.members = result.members
            self.follow(result.members)
        for notice in result.notices:
            self.note(notice)
        for entry in result.entries:
            self.quotas.take(entry.revision, entry.changes)
            self.feed.publish(entry.revision, entry.changes)
        for number, outcome in result.outcomes:
            _resolve(self._submitted.pop(number, None), outcome)
        for number, ok in result.reads:
            for reader in self._reading.pop(number, []):
                _resolve(reader, None if ok else self.no_leader())
        for number, failure in result.transfers:
            _resolve(self._transferring.pop(number, None), failure)
        for number, held in result.renewals:
            _resolve(self._renewing.pop(number, None), held)

    def note_step(self, step_s: float) -> None:
        """Record how long the current step has run, and reject all requests while it is blocked.

        A blocked member learns of no election. It would accept reports as the leader, and its
        watches would appear idle, so cells and clients would never move to another member. The
        step's result restores the leadership.
        """
        self.step_s = step_s
        if step_s < BLOCKED_S * timeout_factor(self.leased_cells) or len(self.members.members) < 2:
            return
        self.leadership = replace(
            self.leadership, role=RaftRole.FOLLOWER, leader_id="", noop_applied=False
        )
        why = f"{self.identity.member_id} is waiting for its disk"
        for write in self._submitted.values():
            _resolve(write, DomainError(Reason.UNKNOWN_OUTCOME, why))
        for renewal in self._renewing.values():
            _resolve(renewal, DomainError(Reason.UNAVAILABLE, why))
        for readers in (self._readers, *self._reading.values()):
            while readers:
                _resolve(readers.pop(), DomainError(Reason.UNAVAILABLE, why))

    def deliver_early(self, result: TickResult) -> None:
        """Deliver the frames and outcomes of a tick that is still being flushed."""
        self._send(result)
        for number, outcome in result.outcomes:
            _resolve(self._submitted.pop(number, None), outcome)

    def _send(self, result: TickResult) -> None:
        """Send frames only on the connections that the tick knew about.

        Frames for a closed connection are dropped, and must not reach its successor.
        """
        for _ in range(result.links_seen - self._links_seen):
            self._unseen_links.popleft()
        self._links_seen = result.links_seen
        for peer, frame in result.frames:
            if peer not in self._unseen_links:
                self.send(peer, frame)
        for refused in result.refused:
            if refused.peer not in self._unseen_links:
                self.refuse(refused.peer, refused.reason)

    def not_leader(self) -> DomainError:
        if not self.leader_address:
            return self.no_leader()
        return DomainError(
            Reason.NOT_LEADER,
            f"{self.identity.member_id} is not the leader; {self.leadership.leader_id} is",
            leader_address=self.leader_address,
        )

    def no_leader(self) -> DomainError:
        return DomainError(Reason.UNAVAILABLE, f"{self.identity.member_id} currently has no leader")

    def _with_leader_address(self, error: DomainError) -> DomainError:
        """Add the leader's address to a NOT_LEADER error from the log."""
        return self.not_leader() if error.reason is Reason.NOT_LEADER else error

    def _next(self) -> int:
        self._number += 1
        return self._number

    async def _answer(self, waiting: dict[int, "asyncio.Future[T]"], number: int) -> T:
        answer: asyncio.Future[T] = asyncio.get_running_loop().create_future()
        waiting[number] = answer
        try:
            return await answer
        finally:
            waiting.pop(number, None)


def _noted(finder: str, what: str) -> Alarm:
    kind, _, about = finder.partition(" of ")
    return Alarm(kind=kind, about=about, what=what)


def _resolve(waiting: "asyncio.Future[T] | None", answer: T | DomainError) -> None:
    if waiting is None or waiting.done():
        return  # the caller has gone
    if isinstance(answer, DomainError):
        waiting.set_exception(answer)
    else:
        waiting.set_result(answer)
