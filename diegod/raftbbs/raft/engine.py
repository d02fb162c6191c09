"""One member of the replicated log. It acknowledges an entry only after the entry is on disk.

One step is one write transaction, and so one disk flush. The transaction holds the new entries, the
term and vote, the commit and applied indexes, and the state changes of applied entries. The step
collects its outputs (frames, answers, reads, results) and returns them only when the transaction is
durable. If a step fails, it returns nothing and the process exits; the store then holds the result
of an earlier step.

Only the `before_flush` hook receives outputs earlier: a leader's AppendEntries frames and its
answers for committed proposals, which remain valid even if the step is lost.
"""

from collections.abc import Sequence

from diegod.internal.v1.command_pb2 import Members
from diegod.internal.v1.raft_pb2 import RaftFrame
from diegod.raftbbs.raft.api import (
    COMMAND_BYTES_MAX,
    AnswerStatus,
    Applied,
    ApplyEntry,
    BeforeFlush,
    Fatal,
    Leadership,
    LogLimits,
    MemberListReader,
    Proposal,
    ProposalAnswer,
    Replaced,
    StepResult,
    Timing,
)
from diegod.raftbbs.raft.confirmations import Confirmations, LeadershipView
from diegod.raftbbs.raft.elections import Elections
from diegod.raftbbs.raft.handshake import Handshake
from diegod.raftbbs.raft.idle import IdleLog
from diegod.raftbbs.raft.journal import REGULAR, Journal
from diegod.raftbbs.raft.leadership_transfer import LeadershipTransfer
from diegod.raftbbs.raft.membership import Membership
from diegod.raftbbs.raft.message_filter import MessageFilter, OutgoingFrames
from diegod.raftbbs.raft.peers import Peers
from diegod.raftbbs.raft.pysyncobj_adapter import (
    APPLIED,
    DUE,
    NOT_APPLIED,
    PySyncObjAdapter,
    frozen_time,
)
from diegod.raftbbs.raft.pysyncobj_digests import require_tested_version
from diegod.raftbbs.raft.snapshot import Background, inline, install
from diegod.raftbbs.raft.snapshot_download import SnapshotDownload
from diegod.raftbbs.raft.snapshot_upload import SnapshotUpload
from diegod.raftbbs.raft.state_comparison import ReplicatedState, StateComparison, UncomparedState
from diegod.raftbbs.raft.step_transaction import StepTransaction
from diegod.raftbbs.raft.store_compaction import shrink
from diegod.raftbbs.raft.store_starts import StoreStarts
from diegod.raftbbs.store.environment import Environment, StoreFailed
from diegod.raftbbs.store.identity import StoreIdentity
from diegod.raftbbs.store.members import effective
from diegod.raftbbs.store.rekeying import Rekeying
from diegod.world import Ids

_REQUEST_IDS = float(1 << 48)
#: A leader without peers delays each heartbeat by this much, to wake up less often.
_SOLO_HEARTBEAT_DELAY_S = 0.4


class Engine:
    """The `ReplicatedLog` implementation. It runs on a store that was created for this member."""

    def __init__(
        self,
        environment: Environment,
        identity: StoreIdentity,
        apply_entry: ApplyEntry,
        ids: Ids,
        now: float,
        *,
        read_members: MemberListReader = lambda transaction: Members(),
        timing: Timing | None = None,
        limits: LogLimits | None = None,
        background: Background = inline,
        state: ReplicatedState | None = None,
    ) -> None:
        require_tested_version()
        self._timing, self._limits = timing or Timing(), limits or LogLimits()
        self._initial_timing = self._timing
        self._idle = IdleLog()
        self.before_flush: BeforeFlush | None = None
        self._identity = identity
        self._apply_entry, self._read_members = apply_entry, read_members
        self._ids = ids
        self._now = now
        self._failed = False
        self._is_due = self._members_changed = self._shrinking = False
        self._shrinking_notices: list[str] = []
        self._confirmation_requests: list[int] = []
        self._transferring: list[tuple[int, str]] = []
        self._proposal_deadlines: dict[int, float] = {}
        self._answers: list[ProposalAnswer] = []
        self._applied: list[Applied] = []
        self._environment = environment
        self.rekeying = Rekeying(environment)
        self._transaction = StepTransaction(environment)
        self._journal = Journal(environment, self._transaction, self._limits)
        self._outbox = OutgoingFrames()
        snapshot_arguments = environment, self._journal, background, self._timing, self._limits
        self._upload = SnapshotUpload(*snapshot_arguments)
        self._download = SnapshotDownload(*snapshot_arguments, self._outbox.send)
        self._state_comparison = StateComparison(
            identity.member_id,
            lambda: self._peers.all_voters,
            state or UncomparedState(),
            self._transaction,
            self._outbox.send,
        )
        self._build_components(environment, identity, now)

    def _build_components(
        self, environment: Environment, identity: StoreIdentity, now: float
    ) -> None:
        """Build the remaining components, and persist the state that they write at startup."""
        members = self._load_members()
        self._peers = Peers(identity.member_id, identity.store_id, members)
        # Request ids start at a random number, so replies to a previous process do not match.
        self._confirmations = Confirmations(
            self._peers,
            self._timing.read_limit_s,
            int(self._ids.uniform(1, _REQUEST_IDS)),
            self._outbox.send,
        )
        self._message_filter = MessageFilter(
            self._peers,
            self._journal,
            Handshake(
                identity,
                environment,
                self._transaction,
                self._peers,
                lambda: self._state_comparison.cluster_format,
                StoreStarts(
                    environment, self._transaction, int(self._ids.uniform(1, _REQUEST_IDS))
                ),
            ),
            self._confirmations,
            self._outbox,
            self._limits,
            self._upload,
            self._download,
            self._state_comparison,
        )
        with frozen_time(now, self._ids.uniform):
            self._library = self._message_filter.library = PySyncObjAdapter(
                identity.member_id,
                self._peers.voters,
                self._peers.learners,
                self._journal,
                self._timing,
                self._apply,
                self._message_filter.outgoing,
            )
        parts = self._library, self._journal, self._peers, self._timing, self._outbox.send
        self._elections = self._message_filter.elections = Elections(*parts)
        self._transfer = LeadershipTransfer(*parts)
        self._membership = Membership(
            members, self._peers, self._library, self._journal, self._limits, self._load_members
        )
        self._message_filter.view = self._view
        if self._peers.is_alone:
            self._library.election_deadline = now  # a sole voter campaigns immediately
        self._journal.save()
        self._transaction.commit()
        self._leadership = self._build_leadership()

    # The `ReplicatedLog` interface.

    def step(
        self,
        inbox: Sequence[tuple[str, RaftFrame]],
        proposals: Sequence[Proposal],
        reads: Sequence[int],
        now: float,
    ) -> StepResult:
        """Process the inputs, persist the changes, and return the outputs."""
        if self._failed:
            raise Fatal("this member has failed: its process must exit")
        self._failed = True  # reset after the commit
        self._now = now
        try:
            self._replace_store_if_due()
            with frozen_time(now, self._ids.uniform):
                self._decide(inbox, proposals, reads)
            if self._applied:
                self._state_comparison.refresh(leads=self._library.leads, term=self._library.term)
            self._journal.set_applied_index(self._library.applied_index)
            self._compact_log()
            if self.rekeying.due_at() <= now:
                self.rekeying.run_slice(self._transaction.writer, now)
            self._journal.save()
            if (
                self.before_flush
                and self._transaction.has_written
                and self._is_leadership_durable()
            ):
                committed = [each for each in self._answers if each.status is AnswerStatus.OK]
                self.before_flush(self._outbox.take_appends(), committed)
            self._transaction.commit()
        except BaseException:
            self._transaction.abort()
            raise
        self._failed = False
        if self.rekeying.committed():
            self._upload.drop()
        return self._release()

    def close(self) -> None:
        """Close the snapshot files. The caller closes the store."""
        self._upload.close()
        self._download.close()

    def connected(self, peer: str) -> None:
        """Record that a connection to the peer is open. The next step sends the hello frame."""
        self._message_filter.connected(peer)
        self._is_due = True

    def disconnected(self, peer: str) -> None:
        """Record that the connection to the peer is closed. Frames may have been lost."""
        self._message_filter.disconnected(peer)
        self._is_due = True

    def request_confirmation(self, id: int) -> None:  # noqa: A002 - the request id
        """Request a leadership check in the next step. The result appears in `confirmations`."""
        self._confirmation_requests.append(id)
        self._is_due = True

    def request_transfer(self, id: int, peer: str) -> None:  # noqa: A002 - the request id
        """Request a transfer of leadership to a voter. "" selects the most up-to-date voter."""
        self._transferring.append((id, peer))
        self._is_due = True

    @property
    def members(self) -> Members:
        """The member list that this member currently uses."""
        return self._membership.members

    def stretch_timeouts(self, factor: int) -> None:
        self._timing = timing = self._initial_timing.stretched(factor)
        self._elections.timing = self._transfer.timing = timing
        self._confirmations.limit_s = timing.read_limit_s
        self._library.set_election_timeouts(timing)

    def delay_campaigns(self, delay_s: float) -> None:
        """Start an election only after `delay_s` without contact with a leader."""
        self._elections.campaign_delay_s = delay_s

    def request_shrinking(self) -> None:
        """Replace the store with a compacted copy in the next step."""
        self._shrinking = self._is_due = True

    def next_deadline(self) -> float:
        """Return the time at which the next step must run, even if no input arrives.

        If a step is already due, return the `now` of the last step.
        """
        library = self._library
        if self._is_due or self._has_work():
            return self._now
        acts_at = library.heartbeat_at if library.leads else library.election_deadline
        if library.leads and self._peers.all:
            acts_at += self._idle.heartbeat_delay_s(self._timing)
        elif library.leads:
            acts_at += _SOLO_HEARTBEAT_DELAY_S
        oldest = next(iter(self._proposal_deadlines.values()), float("inf"))
        others = self._confirmations.next_deadline(), self.rekeying.due_at()
        return max(self._now, min(acts_at, oldest, *others))

    def leadership(self) -> Leadership:
        """Return this member's view of the cluster at the end of the last step."""
        return self._leadership

    def _build_leadership(self) -> Leadership:
        library, journal, view = self._library, self._journal, self._view()
        return Leadership(
            role=library.role,
            leader_id=view.leader_id,
            term=view.term,
            commit_index=view.commit_index,
            applied_index=view.applied_index,
            log_first=journal.first_index,
            log_last=journal.last_index,
            noop_applied=view.leads and view.applied_index >= view.noop_index,
            round=self._message_filter.round,
            confirmed_round=min(
                self._confirmations.confirmed_round(view), self._message_filter.round
            ),
            matches=self._matches(),
            ready_learners=self._membership.ready_learners(),
            transfers_to=self._transfer.to,
            cluster_format=self._state_comparison.cluster_format,
            readable_format=self._message_filter.readable_format(),
            alarms=self._state_comparison.alarms(leads=view.leads) + self._message_filter.alarms(),
        )

    def _matches(self) -> dict[str, int]:
        library = self._library
        if not library.leads:
            return {}
        return {peer: library.match_index(peer) for peer in self._peers.all}

    # The phases of a step.

    def _decide(
        self,
        inbox: Sequence[tuple[str, RaftFrame]],
        proposals: Sequence[Proposal],
        reads: Sequence[int],
    ) -> None:
        """Run the Raft logic of one step. Received frames must be handled before timeouts."""
        self._is_due = False
        for peer, frame in inbox:
            self._message_filter.receive(peer, frame, self._now)
        self._elections.before_tick(self._now)
        self._start_confirmations(reads)
        self._begin_transfers()
        for proposal in proposals:
            self._propose(proposal)
        if self._library.leads and self._library.heartbeat_at <= self._now:
            self._library.heartbeat_at = DUE  # the library sends only strictly after that time
        self._library.tick()
        self._membership.end_step()
        self._update_members()
        self._transfer.advance(self._now)
        self._elections.after_tick(self._now)
        self._expire()
        self._confirmations.settle(self._view())
        self._message_filter.end_step()

    def _load_members(self) -> Members:
        """Read the member list from the applied state."""
        return effective(self._identity, self._read_members(self._transaction.reader))

    def _update_members(self) -> None:
        """Switch to the new member list if an entry applied in this step changed it."""
        members = self._membership.reload()
        if members is not None:
            self._message_filter.set_members(members)
            self._membership.resign_if_removed()
            self._members_changed = self._is_due = True

    def _begin_transfers(self) -> None:
        transferring, self._transferring = self._transferring, []
        for id_, peer in transferring:
            self._transfer.begin(id_, peer, self._membership.rejection_reason(), self._now)

    def _replace_store_if_due(self) -> None:
        """Install a prepared snapshot, or compact the store if requested. Then raise `Replaced`.

        This runs first in a step, when the term and vote are durable and can be carried over to the
        new store. After a replacement, nothing is sent and nothing is written to the old store.
        """
        if snapshot := self._download.prepared(self._now):
            install(self._environment, self._journal.state, snapshot, self._download.directory)
            raise Replaced(f"installed the leader's snapshot up to entry {snapshot.index}")
        if self._shrinking:
            self._shrinking = False
            if why := shrink(self._environment):
                self._shrinking_notices = [f"could not compact the store: {why}"]
            else:
                raise Replaced("the store was replaced by a compacted copy")

    def _compact_log(self) -> None:
        """Remove one batch of applied entries from the start of the log.

        Recent entries are retained, and so are the entries that follow a snapshot that is being
        served, because its receiver needs them.
        """
        self._upload.poll(self._now)
        journal, limits = self._journal, self._limits
        retain_from = journal.state.applied_index - limits.log_kept_entries
        if self._upload.pinned_index is not None:
            retain_from = min(retain_from, self._upload.pinned_index)
        batch_end = journal.first_index + limits.log_cut_entries
        if batch_end <= retain_from:
            journal.compact_to(batch_end)
            self._library.begin_log_at(batch_end)

    def _is_leadership_durable(self) -> bool:
        """Return whether this member is the leader, and a crash in this step could not undo that.

        It must have led in the same term in the last step, its member list must be unchanged, and
        all committed entries must be applied and already on disk.
        """
        library, durable = self._library, self._leadership
        return (
            library.leads
            and durable.leads
            and library.term == durable.term
            and library.applied_index == library.commit_index <= durable.log_last
            and not self._members_changed
        )

    def _release(self) -> StepResult:
        """Return and reset the outputs that the step collected. Call this after the commit."""
        confirmations, message_filter = self._confirmations, self._message_filter
        notices = self._upload.notices + self._download.notices + self.rekeying.notices
        notices += self._shrinking_notices
        self._leadership = self._build_leadership()
        self._idle.observe(self._leadership, self._now)
        self._library.set_election_timeouts(self._timing, self._idle.election_delay_s(self._timing))
        result = StepResult(
            self._leadership,
            self._outbox.take(),
            self._answers,
            self._applied,
            confirmations.reads,
            confirmations.confirmations,
            self._transfer.answers,
            self.members if self._members_changed else None,
            message_filter.refused,
            notices,
        )
        self._transfer.answers, self._members_changed = [], False
        self._shrinking_notices = []
        self._upload.notices, self._download.notices, self.rekeying.notices = [], [], []
        self._answers, self._applied = [], []
        confirmations.reads, confirmations.confirmations, message_filter.refused = [], [], []
        return result

    def _view(self) -> LeadershipView:
        library = self._library
        return LeadershipView(
            now=self._now,
            leads=library.leads,
            leader_id=self._elections.leader_id(self._now),
            term=library.term,
            commit_index=library.commit_index,
            applied_index=library.applied_index,
            noop_index=library.noop_index,
            round=self._message_filter.round + 1,
        )

    def _has_work(self) -> bool:
        """Return whether there are entries to apply, or entries that a sole voter can commit."""
        library = self._library
        if library.applied_index < library.commit_index:
            return True
        behind = library.commit_index < self._journal.last_index
        return self._peers.is_alone and library.leads and behind

    def _start_confirmations(self, reads: Sequence[int]) -> None:
        """Start the pending reads and leadership checks, and schedule heartbeats for them."""
        view = self._view()
        requested, self._confirmation_requests = self._confirmation_requests, []
        self._confirmations.read(reads, view)
        self._confirmations.confirm(requested, view)
        if self._confirmations.needs_round(view):
            self._library.heartbeat_at = DUE

    # Proposals.

    def _propose(self, proposal: Proposal) -> None:
        if reason := self._rejection_reason(proposal):
            self._answers.append(ProposalAnswer(proposal.id, AnswerStatus.REFUSED, detail=reason))
            return
        # Reject it here: this member could become the leader later in this step.
        if proposal.changes_members and not self._library.leads:
            self._answers.append(ProposalAnswer(proposal.id, AnswerStatus.NOT_LEADER))
            return
        if proposal.changes_members:
            self._membership.record_proposal()
        self._proposal_deadlines[proposal.id] = self._now + self._timing.answer_limit_s
        self._library.propose(
            REGULAR + proposal.payload,
            lambda result, reason: self._answer(proposal.id, result, reason),
        )

    def _rejection_reason(self, proposal: Proposal) -> str:
        """Return why a proposal must be rejected, or ""."""
        if len(proposal.payload) > COMMAND_BYTES_MAX:
            size = len(proposal.payload)
            return f"the command has {size} bytes; the limit is {COMMAND_BYTES_MAX}"
        if len(self._journal) >= self._limits.log_entries:
            return (
                f"the log is full: it has {len(self._journal)} entries that cannot be compacted yet"
            )
        if self._transfer.to:
            return f"leadership is being transferred to {self._transfer.to}"
        return self._membership.rejection_reason() if proposal.changes_members else ""

    def _answer(self, id_: int, result: object, reason: int) -> None:
        """Record the library's result for a proposal.

        On success, the library calls this while it applies the entry, before it advances the
        applied index.
        """
        if self._proposal_deadlines.pop(id_, None) is None:
            return  # already answered as unknown
        if reason == APPLIED:
            index = self._library.applied_index + 1
            self._answers.append(ProposalAnswer(id_, AnswerStatus.OK, index, result))
        elif reason in NOT_APPLIED:
            self._answers.append(ProposalAnswer(id_, AnswerStatus.NOT_LEADER))
        else:
            self._answers.append(ProposalAnswer(id_, AnswerStatus.UNKNOWN))

    def _expire(self) -> None:
        """Answer timed-out proposals with UNKNOWN. Pending proposals are sorted by deadline."""
        for id_, until in list(self._proposal_deadlines.items()):
            if until > self._now:
                return
            del self._proposal_deadlines[id_]
            self._answers.append(ProposalAnswer(id_, AnswerStatus.UNKNOWN))

    def _apply(self, index: int, command: bytes) -> object:
        """Apply a committed entry in the step's transaction. Skip no-op entries."""
        if command[:1] != REGULAR:
            return None
        try:
            result = self._apply_entry(self._transaction.writer, index, command[1:])
        except StoreFailed:
            raise
        except Exception as error:
            raise Fatal(f"entry {index} cannot be applied: {error!r}") from error
        self._applied.append(Applied(index, result))
        return result
