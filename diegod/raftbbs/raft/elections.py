"""Leader election: pre-votes, counting each vote once, and not disrupting a working leader.

PySyncObj (the library) starts an election (campaigns) and raises the term whenever its deadline
passes, and counts votes without checking the sender (F8, F9). This module adds these rules:

* A member whose deadline has passed first requests pre-votes. The library sees the deadline only
  if a majority grants them, so a partitioned member does not disrupt the others.
* A leader does not vote, and neither does a member that had contact with a leader within
  `election_min_s`.
* **A pre-vote with a lower term is answered with our term, which the sender adopts.** Otherwise a
  member with the longer log and the lower term, and one with the shorter log and the higher term,
  would reject each other forever.
* A voter's vote counts once per term.

These rules cover membership changes (`peers`):

* Only a voter campaigns, and only after applying every entry that it knows to be committed. So it
  is never more than one membership change behind any other possible leader.
* Every member answers a vote request, even a learner: it may have been promoted without knowing it,
  and its vote may be needed. A candidate counts only the voters in its own member list.
* A voter to which the leader transfers leadership campaigns immediately, and is elected even though
  the others still have contact with their leader.
"""

from collections.abc import Callable
from dataclasses import dataclass, field

from diegod.internal.v1.raft_pb2 import (
    Busy,
    PreVoteReply,
    PreVoteRequest,
    RaftFrame,
    StaleTerm,
    TimeoutNow,
    VoteReply,
    VoteRequest,
)
from diegod.raftbbs.raft import frames
from diegod.raftbbs.raft.api import Timing
from diegod.raftbbs.raft.journal import Journal
from diegod.raftbbs.raft.peers import Peers
from diegod.raftbbs.raft.pysyncobj_adapter import Message, PySyncObjAdapter

Send = Callable[[str, RaftFrame], bool]
_NEVER = float("-inf")


@dataclass(slots=True)
class _PreVote:
    """A pre-vote in progress, with the peers that would vote for this member in the next term."""

    term: int
    until: float
    supporters: set[str] = field(default_factory=set)


class Elections:
    """The handler for one member's votes, pre-votes and election timeouts."""

    def __init__(
        self, library: PySyncObjAdapter, journal: Journal, peers: Peers, timing: Timing, send: Send
    ) -> None:
        self._library = library
        self._journal = journal
        self._peers = peers
        self.timing = timing
        self._send = send
        self._leader_contact_at = _NEVER
        self._pre_vote: _PreVote | None = None
        self._voted_term = 0
        self._voters: set[str] = set()  # voters already counted in `_voted_term`
        self._timeout_now: tuple[int, float] | None = None  # a received TimeoutNow: (term, expiry)
        self._transfer_term = 0
        #: How long this member waits after leader contact before it campaigns. It still votes.
        self.campaign_delay_s = 0.0

    def leader_id(self, now: float) -> str:
        """Return the leader's id, or "" if there has been no recent contact with a leader."""
        fresh = now - self._leader_contact_at <= self.timing.election_max_s
        return self._library.leader_id if fresh or self._library.leads else ""

    def record_leader_contact(self, now: float) -> None:
        """Record contact with the leader of the current term."""
        self._leader_contact_at = now

    # Incoming messages.

    def on_vote_request(self, peer: str, request: VoteRequest, now: float) -> None:
        library = self._library
        if request.term < library.term:
            self._send(peer, frames.stale_term(library.term))
        elif request.transfer or not self._has_live_leader(now):
            library.deliver(
                peer,
                {
                    "type": "request_vote",
                    "term": request.term,
                    "last_log_term": request.last_log_term,
                    "last_log_index": request.last_log_index,
                },
            )

    def on_vote_reply(self, peer: str, reply: VoteReply, now: float) -> None:
        if reply.term != self._library.term:
            return
        if self._voted_term != reply.term:
            self._voted_term, self._voters = reply.term, set()
        if peer in self._peers.voters and peer not in self._voters:
            self._voters.add(peer)
            self._library.deliver(peer, {"type": "response_vote", "term": reply.term})

    def on_pre_vote_request(self, peer: str, request: PreVoteRequest, now: float) -> None:
        if request.term < self._library.term:
            self._send(peer, frames.stale_term(self._library.term))
        elif not self._has_live_leader(now) and self._is_log_up_to_date(request):
            self._send(peer, frames.pre_vote_reply(request.term))

    def on_pre_vote_reply(self, peer: str, reply: PreVoteReply, now: float) -> None:
        if self._pre_vote is not None and self._pre_vote.term == reply.term:
            self._pre_vote.supporters.add(peer)

    def on_stale_term(self, peer: str, stale: StaleTerm, now: float) -> None:
        """Adopt a peer's higher term as a follower, and restart the election timeout."""
        if stale.term > self._library.term:
            self._library.enter_term(stale.term)
            self._library.election_deadline = now + self._library.new_election_timeout()

    def on_timeout_now(self, peer: str, message: TimeoutNow, now: float) -> None:
        """Accept the current leader's transfer of leadership: campaign as soon as allowed."""
        library = self._library
        if message.term == library.term and peer == library.leader_id and not library.leads:
            self._timeout_now = message.term, now + self.timing.election_max_s

    def on_busy(self, peer: str, busy: Busy, now: float) -> None:
        """Handle a peer's report that it is alive, but delayed by a slow step.

        A leader counts the report as a response. A follower restarts its election timeout if the
        report comes from its leader.
        """
        library = self._library
        if busy.term != library.term:
            return
        if library.leads:
            library.note_response(peer)
        elif busy.leads and peer == library.leader_id:
            self.record_leader_contact(now)
            library.election_deadline = now + library.new_election_timeout()

    # Outgoing messages.

    def vote_request(self, message: Message) -> RaftFrame:
        """Convert PySyncObj's vote request to a frame. Flag it if a leader transfer caused it."""
        return frames.vote_request(message, transfer=message["term"] == self._transfer_term)

    # Timeouts.

    def before_tick(self, now: float) -> None:
        """Start a pre-vote if the election timeout has passed, or a campaign if one is allowed."""
        library = self._library
        if library.leads:
            self._pre_vote = self._timeout_now = None
        elif not self._may_campaign():
            self._pre_vote = None
            self._suppress_campaign(now)
        elif self._has_timeout_now(now):
            self._transfer_term = library.term + 1
            self._campaign(now)
        elif self._peers.is_alone:
            if library.election_deadline <= now:
                self._campaign(now)
        elif self._has_won_pre_vote(now):
            self._campaign(now)
        elif now - self._leader_contact_at < self.campaign_delay_s:
            self._restart_expired_timeout(now)
        elif library.election_deadline <= now:
            self._start_pre_vote(now)

    def after_tick(self, now: float) -> None:
        """Restart an expired election timeout, which PySyncObj omits if no peer is connected."""
        if not self._library.leads:
            self._restart_expired_timeout(now)

    def _suppress_campaign(self, now: float) -> None:
        """Prevent PySyncObj from starting an election in this step.

        A voter's timeout stays expired, so it can start one as soon as it has applied its log.
        """
        if self._peers.votes:
            self._library.election_deadline = max(self._library.election_deadline, now)
        else:
            self._restart_expired_timeout(now)

    def _restart_expired_timeout(self, now: float) -> None:
        if self._library.election_deadline <= now:
            self._library.election_deadline = now + self._library.new_election_timeout()

    def _may_campaign(self) -> bool:
        """Return whether this member is a voter and has applied all committed entries.

        An unapplied entry may change the member list, so the member may not know the current
        voters.
        """
        library = self._library
        return self._peers.votes and library.applied_index == library.commit_index

    def _has_timeout_now(self, now: float) -> bool:
        """Return whether the current leader has asked this member to start an election at once.

        The request (a TimeoutNow frame) is discarded when it expires or the term changes.
        """
        request, library = self._timeout_now, self._library
        if request is not None and (request[0] != library.term or now > request[1]):
            request = self._timeout_now = None
        return request is not None

    def _has_live_leader(self, now: float) -> bool:
        """Return whether this member leads, or had leader contact within `election_min_s`."""
        since_contact_s = now - self._leader_contact_at
        return self._library.leads or since_contact_s < self.timing.election_min_s

    def _is_log_up_to_date(self, request: PreVoteRequest) -> bool:
        """Return whether the candidate's log is at least as up to date as this member's."""
        theirs = (request.last_log_term, request.last_log_index)
        return theirs >= (self._journal.last_term, self._journal.last_index)

    def _has_won_pre_vote(self, now: float) -> bool:
        """Return whether a majority granted the current pre-vote. Discard it if it is stale."""
        pre_vote = self._pre_vote
        if pre_vote is None:
            return False
        if (
            pre_vote.term != self._library.term
            or now > pre_vote.until
            or self._has_live_leader(now)
        ):
            self._pre_vote = None
            return False
        return self._peers.is_majority(pre_vote.supporters)

    def _start_pre_vote(self, now: float) -> None:
        library, journal = self._library, self._journal
        self._pre_vote = _PreVote(library.term, now + self.timing.election_max_s)
        library.election_deadline = now + library.new_election_timeout()
        request = frames.pre_vote_request(library.term, journal.last_term, journal.last_index)
        for peer in self._peers.voters:
            self._send(peer, request)

    def _campaign(self, now: float) -> None:
        """Expire the election deadline, so that the library campaigns in its next tick."""
        self._pre_vote = self._timeout_now = None
        self._library.election_deadline = now - 1
