"""Confirms leadership with rounds of heartbeats, for linearizable reads on any member and leases.

Every AppendEntries frame carries the number of its heartbeat round, and the follower's reply echoes
that number. When a majority has echoed a round, the leader was still the leader at some time after
that round started. So requests that arrived before the round can be answered:

* A read on the leader uses the commit index at the time of the request, or the index of the
  leader's first entry if that is higher. Until that entry is committed, the leader may not know
  what earlier leaders committed.
* A read on a follower requests that index from the leader, and waits until it has applied it.
* A confirmation is for callers that must not act after leadership is lost, such as leases.

A request fails if there is no leader, the leader changes, or it times out.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from enum import Enum

from diegod.internal.v1.raft_pb2 import RaftFrame, ReadIndexReply, ReadIndexRequest
from diegod.models.values import value
from diegod.raftbbs.raft import frames
from diegod.raftbbs.raft.api import Confirmation, ReadAnswer
from diegod.raftbbs.raft.peers import Peers

Send = Callable[[str, RaftFrame], bool]


@value
class LeadershipView:
    """The engine's Raft state, such as its role and applied index, at one point in a step."""

    now: float
    leads: bool
    leader_id: str
    term: int
    commit_index: int
    applied_index: int
    noop_index: int
    round: int  # the heartbeat round that this step's frames carry


class _Purpose(Enum):
    READ = "a read on this member"
    PEER_READ = "a read on a peer"
    CONFIRMATION = "a proof of leadership"


@dataclass(frozen=True, slots=True)
class _Waiting:
    """A request on the leader that waits for its heartbeat round to be confirmed.

    A local read also waits until `index` is applied.
    """

    purpose: _Purpose
    id: int
    peer: str
    term: int
    round: int
    index: int
    until: float


@dataclass(frozen=True, slots=True)
class _SharedRequest:
    """A follower's pending read index request, shared by the reads in `ids`."""

    leader_id: str
    ids: tuple[int, ...]
    until: float


@dataclass(frozen=True, slots=True)
class _AwaitingApply:
    """Reads on a follower that wait until their read index is applied."""

    index: int
    ids: tuple[int, ...]
    until: float


class Confirmations:
    """The pending reads and leadership checks of one member, in order of arrival."""

    def __init__(self, peers: Peers, limit_s: float, first_request_id: int, send: Send) -> None:
        self._peers = peers
        self.limit_s = limit_s
        self._send = send
        self._next_request_id = first_request_id
        self._echoed: dict[str, int] = {}
        self._waiting: list[_Waiting] = []
        self._shared_requests: dict[int, _SharedRequest] = {}
        self._awaiting_apply: list[_AwaitingApply] = []
        self.reads: list[ReadAnswer] = []
        self.confirmations: list[Confirmation] = []

    # Requests.

    def read(self, ids: Sequence[int], view: LeadershipView) -> None:
        """Start linearizable reads that arrived before this step."""
        if view.leads:
            for id_ in ids:
                self._wait(_Purpose.READ, id_, "", view)
        elif ids:
            self._request_read_index(ids, view)

    def confirm(self, ids: Sequence[int], view: LeadershipView) -> None:
        """Start leadership checks that arrived before this step. They fail on a non-leader."""
        for id_ in ids:
            if view.leads:
                self._wait(_Purpose.CONFIRMATION, id_, "", view)
            else:
                self.confirmations.append(Confirmation(id_, ok=False))

    def on_request(self, peer: str, request: ReadIndexRequest, view: LeadershipView) -> None:
        """Handle a follower's request for a read index."""
        if view.leads:
            self._wait(_Purpose.PEER_READ, request.id, peer, view)
        else:
            self._send(peer, frames.read_index_reply(request.id, ok=False))

    def on_reply(self, peer: str, reply: ReadIndexReply) -> None:
        """Handle a read index reply. Ignore it unless it comes from the peer that was asked."""
        shared = self._shared_requests.get(reply.id)
        if shared is None or shared.leader_id != peer:
            return
        del self._shared_requests[reply.id]
        if reply.ok:
            self._awaiting_apply.append(_AwaitingApply(reply.index, shared.ids, shared.until))
        else:
            self._fail(shared.ids)

    # Heartbeat rounds and peers.

    def begin_leadership(self) -> None:
        """Discard the heartbeat replies of earlier terms: they do not confirm the new leader."""
        self._echoed.clear()

    def echoed(self, peer: str, round_: int) -> None:
        """Record that a peer replied to this heartbeat round of the current term."""
        self._echoed[peer] = max(self._echoed.get(peer, 0), round_)

    def confirmed_round(self, view: LeadershipView) -> int:
        """Return the last heartbeat round that a majority has answered, or 0 on a non-leader."""
        if not view.leads:
            return 0
        voters = self._peers.voters
        if not voters:
            return view.round
        newest_first = sorted((self._echoed.get(voter, 0) for voter in voters), reverse=True)
        return newest_first[(len(voters) + 1) // 2 - 1]

    def forget(self, peer: str) -> None:
        """Drop the state of a peer that was removed or now has a different store."""
        self._echoed.pop(peer, None)
        self.on_disconnect(peer)

    def on_disconnect(self, peer: str) -> None:
        """Drop a disconnected peer's requests, and fail the reads that wait for its reply."""
        self._waiting = [waiting for waiting in self._waiting if waiting.peer != peer]
        for request_id, shared in list(self._shared_requests.items()):
            if shared.leader_id == peer:
                self._fail(shared.ids)
                del self._shared_requests[request_id]

    def needs_round(self, view: LeadershipView) -> bool:
        """Return whether a pending request needs this step to send a round of heartbeats."""
        return any(waiting.round == view.round for waiting in self._waiting)

    def next_deadline(self) -> float:
        """Return when the earliest pending request times out."""
        limits = [waiting.until for waiting in self._waiting]
        limits += [shared.until for shared in self._shared_requests.values()]
        limits += [pending.until for pending in self._awaiting_apply]
        return min(limits, default=float("inf"))

    # Results.

    def settle(self, view: LeadershipView) -> None:
        """Answer the requests that are ready, and fail those that can no longer succeed."""
        if self._waiting:
            self._settle_waiting(view)
        if self._shared_requests:
            self._settle_shared_requests(view)
        if self._awaiting_apply:
            self._settle_awaiting_apply(view)

    def _settle_waiting(self, view: LeadershipView) -> None:
        confirmed = self.confirmed_round(view)
        keep = []
        for waiting in self._waiting:
            if not view.leads or waiting.term != view.term or waiting.until <= view.now:
                self._answer(waiting, ok=False)
            elif waiting.round > confirmed or not _is_applied(waiting, view):
                keep.append(waiting)
            else:
                self._answer(waiting, ok=True)
        self._waiting = keep

    def _settle_shared_requests(self, view: LeadershipView) -> None:
        for request_id, shared in list(self._shared_requests.items()):
            if shared.leader_id != view.leader_id or view.leads or shared.until <= view.now:
                self._fail(shared.ids)
                del self._shared_requests[request_id]

    def _settle_awaiting_apply(self, view: LeadershipView) -> None:
        keep = []
        for pending in self._awaiting_apply:
            if view.applied_index >= pending.index:
                self.reads += [ReadAnswer(id_, True, pending.index) for id_ in pending.ids]
            elif pending.until <= view.now:
                self._fail(pending.ids)
            else:
                keep.append(pending)
        self._awaiting_apply = keep

    def _request_read_index(self, ids: Sequence[int], view: LeadershipView) -> None:
        """Send the leader one read index request for all reads of this step."""
        self._next_request_id += 1
        if self._send(view.leader_id, frames.read_index_request(self._next_request_id)):
            until = view.now + self.limit_s
            self._shared_requests[self._next_request_id] = _SharedRequest(
                view.leader_id, tuple(ids), until
            )
        else:
            self._fail(ids)

    def _wait(self, purpose: _Purpose, id_: int, peer: str, view: LeadershipView) -> None:
        index = max(view.commit_index, view.noop_index)
        until = view.now + self.limit_s
        self._waiting.append(_Waiting(purpose, id_, peer, view.term, view.round, index, until))

    def _answer(self, waiting: _Waiting, *, ok: bool) -> None:
        if waiting.purpose is _Purpose.READ:
            self.reads.append(ReadAnswer(waiting.id, ok, waiting.index if ok else 0))
        elif waiting.purpose is _Purpose.CONFIRMATION:
            self.confirmations.append(Confirmation(waiting.id, ok))
        else:
            reply = frames.read_index_reply(waiting.id, ok=ok, index=waiting.index)
            self._send(waiting.peer, reply)

    def _fail(self, ids: Sequence[int]) -> None:
        self.reads += [ReadAnswer(id_, False) for id_ in ids]


def _is_applied(waiting: _Waiting, view: LeadershipView) -> bool:
    """Return False for a read on the leader whose index is not yet applied, otherwise True."""
    return waiting.purpose is not _Purpose.READ or view.applied_index >= waiting.index
