"""Validates, corrects and limits every message between PySyncObj (the library) and its peers.

An incoming frame is rejected, answered here, or passed to the library in a safe form. An outgoing
acknowledgement gets the fields that the library omits (the term and the heartbeat round), and is
corrected if it acknowledges entries that are not known to match the leader's. Outgoing frames are
queued here, and the engine returns them after the step's transaction is committed.
"""

from collections.abc import Callable
from typing import Any

from diegod.internal.v1.command_pb2 import Members
from diegod.internal.v1.raft_pb2 import (
    AppendEntries,
    AppendReply,
    Quarantine,
    RaftFrame,
    SnapshotOffer,
)
from diegod.models.cluster.oldest_release import OLDEST_FORMAT
from diegod.raftbbs.raft import frames
from diegod.raftbbs.raft.api import Fatal, FrameRejection, LogLimits
from diegod.raftbbs.raft.append import Accept, Retry, reconcile
from diegod.raftbbs.raft.confirmations import Confirmations, LeadershipView
from diegod.raftbbs.raft.elections import Elections
from diegod.raftbbs.raft.flow import Flow
from diegod.raftbbs.raft.frames import FrameRejected
from diegod.raftbbs.raft.handshake import Handshake
from diegod.raftbbs.raft.journal import FIRST_INDEX, Journal
from diegod.raftbbs.raft.peers import Peers
from diegod.raftbbs.raft.pysyncobj_adapter import DUE, Message, PySyncObjAdapter
from diegod.raftbbs.raft.snapshot_download import SnapshotDownload
from diegod.raftbbs.raft.snapshot_upload import SnapshotUpload
from diegod.raftbbs.raft.state_comparison import StateComparison
from diegod.raftbbs.store.counters import CLUSTER_FORMAT

#: For 0.6 only: its leader answers a request for a snapshot with its whole log, if it has never
#: compacted that. A joining member then waits for this long before it asks again.
_ASK_AGAIN_S = 2.0


class OutgoingFrames:
    """The frames queued for connected peers in the current step, in order."""

    def __init__(self) -> None:
        self.connected: set[str] = set()
        self.frames: list[tuple[str, RaftFrame]] = []

    def send(self, peer: str, frame: RaftFrame) -> bool:
        """Queue a frame until the end of the step. Return False if the peer is not connected."""
        if peer not in self.connected:
            return False
        self.frames.append((peer, frame))
        return True

    def take(self) -> list[tuple[str, RaftFrame]]:
        """Remove and return all frames, sorted by peer: the library's set order is arbitrary."""
        taken, self.frames = self.frames, []
        taken.sort(key=lambda item: item[0])
        return taken

    def take_appends(self) -> list[tuple[str, RaftFrame]]:
        """Remove and return the AppendEntries frames at the front of each peer's queue.

        Those behind a frame of another kind stay queued, so that the order of frames is preserved.
        """
        appends: list[tuple[str, RaftFrame]] = []
        held: set[str] = set()
        for peer, frame in self.take():
            if not frame.HasField("append_entries"):
                held.add(peer)
            (self.frames if peer in held else appends).append((peer, frame))
        return appends


class MessageFilter:
    """The filter between the library and its peers.

    The engine sets `library`, `elections` and `view` after it has built all components.
    """

    library: PySyncObjAdapter
    elections: Elections
    view: Callable[[], LeadershipView]

    def __init__(
        self,
        peers: Peers,
        journal: Journal,
        handshake: Handshake,
        confirmations: Confirmations,
        outbox: OutgoingFrames,
        limits: LogLimits,
        upload: SnapshotUpload,
        download: SnapshotDownload,
        state_comparison: StateComparison,
    ) -> None:
        self._peers = peers
        self._limits = limits
        self._journal = journal
        self._handshake = handshake
        self._confirmations = confirmations
        self._outbox = outbox
        self._upload = upload
        self._download = download
        self._state_comparison = state_comparison
        self._needing_snapshot: set[str] = set()  # peers that join, or need compacted entries
        self._flows = {peer: Flow(limits.in_flight_bytes) for peer in peers.all}
        self._rewound: dict[str, int] = {}
        self._held: list[str] = []
        self._handling: tuple[AppendEntries, Accept | Retry] | None = None
        self._led_term = 0
        self._replies_from = float("-inf")
        self._is_silent = False
        self.round = 0
        """The last heartbeat round that was sent. The frames of this step carry the next one."""
        self._round_used = False
        self.refused: list[FrameRejection] = []
        self._rejected_members: dict[
            str, str
        ] = {}  # members whose hello was rejected, with the reason

    # Connections.

    def connected(self, peer: str) -> None:
        """Reset the state of a newly connected peer, and queue the hello frame."""
        self._reset(peer)
        self._outbox.connected.add(peer)
        self._outbox.send(peer, self._handshake.hello())
        self._connect_if_verified(peer)

    def disconnected(self, peer: str) -> None:
        self._outbox.connected.discard(peer)
        self._reset(peer)
        self.library.disconnect(peer)

    def _connect_if_verified(self, peer: str) -> None:
        """Let the library send to the peer if it is connected and its hello was accepted."""
        if peer in self._outbox.connected and self._handshake.is_verified_member(peer):
            self.library.connect(peer)

    def _reset(self, peer: str) -> None:
        if peer in self._flows:
            self._flows[peer].clear()
        self._rewound.pop(peer, None)
        self._needing_snapshot.discard(peer)
        self._download.on_disconnect(peer)
        self._confirmations.on_disconnect(peer)
        self._state_comparison.forget(peer)

    def readable_format(self) -> int:
        """Return the highest cluster format that all members can read.

        A peer that is disconnected or has sent no valid hello is assumed to run the previous
        release.
        """
        known = [
            self._handshake.readable_format(peer)
            if peer in self._outbox.connected
            else OLDEST_FORMAT
            for peer in self._flows
        ]
        return min([CLUSTER_FORMAT, *known])  # the peers may run later releases

    def alarms(self) -> tuple[str, ...]:
        """Return an alarm for each member with a valid certificate but a wrong store or release.

        A removed member is rejected without an alarm, because it could never clear that alarm.
        """
        return tuple(
            f"{peer} is rejected: {why}" for peer, why in sorted(self._rejected_members.items())
        )

    def set_members(self, members: Members) -> None:
        """Switch to a new member list. A peer with a new store id is treated as a new member."""
        peers, handshake = self._peers, self._handshake
        before = {peer: handshake.expected_store_id(peer) for peer in peers.all}
        peers.set(members)
        after = {peer: handshake.expected_store_id(peer) for peer in peers.all}
        same = [peer for peer in before if after.get(peer) == before[peer]]
        self._rejected_members = {
            peer: self._rejected_members[peer] for peer in same if peer in self._rejected_members
        }
        self.library.set_peers(peers.voters, peers.learners, same)
        for peer in before:
            if peer not in same:
                del self._flows[peer]
                self._reset(peer)
                self._confirmations.forget(peer)
        for peer in peers.all:
            self._flows.setdefault(peer, Flow(self._limits.in_flight_bytes))
        self._held = [peer for peer in self._held if peer in same]
        for peer in handshake.accepted_peers:
            handshake.revalidate(peer)
            if not handshake.is_verified_member(peer):
                self.library.disconnect(peer)
            elif peer not in self._held:
                self._connect_if_verified(peer)

    # Incoming frames.

    def receive(self, peer: str, frame: RaftFrame, now: float) -> None:
        """Process one frame from an authenticated peer, or record its rejection."""
        try:
            kind = frames.check(frame)
            if kind == "hello":
                self._on_hello(peer, frame)
            elif self._handshake.accepts(peer, kind):
                self._dispatch(kind, peer, frame, now)
        except FrameRejected as error:
            self.refused.append(FrameRejection(peer, str(error)))

    def _on_hello(self, peer: str, frame: RaftFrame) -> None:
        self.library.disconnect(peer)
        try:
            self._handshake.receive(peer, frame.hello)
        except FrameRejected as error:
            if peer in self._peers:
                self._rejected_members[peer] = str(error)
            raise
        self._rejected_members.pop(peer, None)
        self._connect_if_verified(peer)

    def _dispatch(self, kind: str, peer: str, frame: RaftFrame, now: float) -> None:
        if kind == "append_entries":
            self._on_append(peer, frame.append_entries, now)
        elif kind == "append_reply":
            self._on_append_reply(peer, frame.append_reply, now)
        elif kind == "read_index_request":
            self._confirmations.on_request(peer, frame.read_index_request, self.view())
        elif kind == "read_index_reply":
            self._confirmations.on_reply(peer, frame.read_index_reply)
        elif kind == "snapshot_offer":
            self._on_offer(peer, frame.snapshot_offer, now)
        elif kind == "snapshot_request":
            if chunk := self._upload.read_chunk(frame.snapshot_request, now):
                self._outbox.send(peer, chunk)
        elif kind == "snapshot_chunk":
            self._download.on_chunk(peer, frame.snapshot_chunk, now)
        elif kind == "quarantine":
            self._on_quarantine(peer, frame.quarantine)
        else:
            handle: Callable[[str, Any, float], None] = getattr(self.elections, f"on_{kind}")
            handle(peer, getattr(frame, kind), now)

    def _on_append(self, peer: str, message: AppendEntries, now: float) -> None:
        library = self.library
        if message.term < library.term:
            self._outbox.send(peer, frames.stale_term(library.term))
            return
        if message.term == library.term and library.leader_id not in ("", peer):
            raise FrameRejected(f"{library.leader_id} is already the leader of term {message.term}")
        self._journal.require_compacted(message.previous_index, message.previous_term)
        verdict = reconcile(self._journal, library.commit_index, message)
        if self._is_joining():
            verdict = Retry(FIRST_INDEX + 1)
            if message.entries and message.previous_index == FIRST_INDEX:
                self._replies_from = now + _ASK_AGAIN_S
        self._is_silent = self._is_joining() and now < self._replies_from
        self.elections.record_leader_contact(now)
        self._handling = message, verdict
        try:
            library.deliver(peer, _for_library(message, verdict))
        finally:
            self._handling = None

    def _is_joining(self) -> bool:
        """Whether this member is joining. It accepts no entries until it has the leader's state.

        The log can start with entries of an earlier format. The current rules would derive other
        rows from them, and no comparison would find that: each format restarts the state hash.
        """
        return self._state_comparison.cluster_format < OLDEST_FORMAT

    def _on_offer(self, peer: str, offer: SnapshotOffer, now: float) -> None:
        """Accept a snapshot offer from the leader of the current term. Ignore other offers."""
        if offer.term == self.library.term and peer == self.library.leader_id:
            self._download.on_offer(peer, offer, now)

    def _on_quarantine(self, peer: str, order: Quarantine) -> None:
        if order.term == self.library.term and peer == self.library.leader_id:
            self._state_comparison.on_quarantine(order)

    def _on_append_reply(self, peer: str, reply: AppendReply, now: float) -> None:
        """Handle an AppendEntries reply. Ignore it unless it is from the current term (F2)."""
        library, end = self.library, self._journal.last_index + 1
        if not library.leads or reply.term != library.term:
            return
        if reply.success and reply.next_index > end:
            raise Fatal(
                f"{peer} acknowledged entry {reply.next_index - 1}, but the log ends at {end - 1}"
            )
        if not FIRST_INDEX < reply.next_index <= end or reply.round > self.round:
            raise FrameRejected(
                f"the reply is out of range: index {reply.next_index}, round {reply.round}"
            )
        if reply.hash_index >= end:
            raise FrameRejected(
                f"the state hash is for entry {reply.hash_index}, but the log ends at {end - 1}"
            )
        self._confirmations.echoed(peer, reply.round)
        self._state_comparison.on_reply(peer, reply, library.term)
        if reply.needs_snapshot or (reply.reset and reply.next_index <= self._journal.first_index):
            self._offer_snapshot(peer, reply, now)
        elif reply.reset:
            self._rewind(peer, reply)
        else:
            self._advance(peer, reply)

    def _rewind(self, peer: str, reply: AppendReply) -> None:
        """Move the peer's next index back after the peer rejected an AppendEntries frame.

        The peer also rejects all other appends that were in flight. Those replies are ignored, so
        the entries are resent only once.
        """
        self._needing_snapshot.discard(peer)
        repeated = reply.round <= self._rewound.get(peer, -1)
        if not repeated:
            self._rewound[peer] = self.round
            self._flows[peer].clear()
            self.library.heartbeat_at = DUE  # send the missing entries in this step
        self.library.deliver(peer, _reply_for_library(reply, reset=not repeated))

    def _offer_snapshot(self, peer: str, reply: AppendReply, now: float) -> None:
        """Send only heartbeats and snapshot offers to a peer that needs a snapshot.

        Its match index does not advance until it acknowledges entries itself (F1, F6).
        """
        library = self.library
        self._needing_snapshot.add(peer)
        self._flows[peer].clear()
        library.deliver(peer, _reply_for_library(reply, reset=False))
        library.set_next_index(peer, self._journal.first_index + 1)
        if offer := self._upload.offer(library.term, now):
            self._outbox.send(peer, offer)

    def _advance(self, peer: str, reply: AppendReply) -> None:
        """Process a peer's acknowledgement, without resending entries that are still in flight."""
        library, flow = self.library, self._flows[peer]
        self._needing_snapshot.discard(peer)
        sent_up_to, had_capacity = library.next_index(peer), flow.has_capacity
        library.deliver(peer, _reply_for_library(reply, reset=False))
        library.set_next_index(peer, max(sent_up_to, reply.next_index))
        if reply.success:
            flow.acknowledged(reply.next_index - 1)
        if flow.has_capacity and not had_capacity:
            library.heartbeat_at = DUE  # resume sending in this step

    # Outgoing messages.

    def outgoing(self, peer: str, message: Message) -> bool:
        """Convert a message from the library to a corrected frame, and queue it."""
        kind = message["type"]
        if kind == "append_entries":
            return self._append_out(peer, message)
        if kind == "next_node_idx":
            if not self._is_silent:
                self._outbox.send(peer, self._state_comparison.add_hash(self._reply_out(message)))
        elif kind == "request_vote":
            self._outbox.send(peer, self.elections.vote_request(message))
        elif kind == "response_vote":
            self._outbox.send(peer, frames.vote_reply(message["term"]))
        else:
            raise Fatal(f"PySyncObj tried to send an unexpected {kind!r} message")
        return True

    def _append_out(self, peer: str, message: Message) -> bool:
        if message.get("prevLogIdx") is None:
            raise Fatal(f"PySyncObj's append for {peer} has no previous entry")
        if message["term"] != self._led_term:
            self._begin_leadership(message["term"])
        entries, flow = message["entries"], self._flows[peer]
        if entries and (peer in self._needing_snapshot or not flow.has_capacity):
            self._hold(peer, entries[0][1])
            entries = []
        elif entries:
            flow.sent(entries[-1][1], sum(len(entry[0]) for entry in entries))
        self._round_used = True
        self._outbox.send(peer, frames.append_entries(message, entries, self.round + 1))
        return True

    def _reply_out(self, message: Message) -> RaftFrame:
        """Build the reply to the AppendEntries frame that is being handled.

        It acknowledges only the entries that the frame shows to match the leader's log (flaw F3).
        """
        if self._handling is None:
            raise Fatal("PySyncObj sent a reply without an append to reply to")
        append, verdict = self._handling
        if isinstance(verdict, Accept) != bool(message["success"]):
            raise Fatal(f"PySyncObj's reply {message} contradicts the expected result {verdict}")
        if isinstance(verdict, Accept):
            return frames.append_reply(append.term, verdict.match + 1, append.round, success=True)
        reply = frames.append_reply(append.term, verdict.next_index, append.round, reset=True)
        reply.append_reply.needs_snapshot = self._is_joining()
        return reply

    def _begin_leadership(self, term: int) -> None:
        self._led_term = term
        self._needing_snapshot.clear()
        self._confirmations.begin_leadership()
        self._state_comparison.begin_leadership()
        for flow in self._flows.values():
            flow.clear()

    def _hold(self, peer: str, next_index: int) -> None:
        """Stop sending entries to the peer until the end of this step, and reset its next index."""
        self.library.set_next_index(peer, next_index)
        self.library.disconnect(peer)
        self._held.append(peer)

    # Steps.

    def end_step(self) -> None:
        """Finish this step's heartbeat round, and resume sending to peers paused by `_hold`."""
        if self._round_used:
            self.round += 1
            self._round_used = False
        for peer in self._held:
            self._connect_if_verified(peer)
        self._held.clear()


def _for_library(message: AppendEntries, verdict: Accept | Retry) -> Message:
    """Convert an AppendEntries frame and the decision about it to a PySyncObj message.

    For a `Retry`, the message has no entries and fails PySyncObj's own consistency check.
    """
    if isinstance(verdict, Retry):
        verdict = Accept(message.previous_index, -1, (), 0, commit_index=0)  # no entry has term -1
    return {
        "type": "append_entries",
        "term": message.term,
        "commit_index": verdict.commit_index,
        "prevLogIdx": verdict.previous_index,
        "prevLogTerm": verdict.previous_term,
        "entries": [(entry.command, entry.index, entry.term) for entry in verdict.entries],
    }


def _reply_for_library(reply: AppendReply, *, reset: bool) -> Message:
    return {
        "type": "next_node_idx",
        "next_node_idx": reply.next_index,
        "reset": reset,
        "success": reply.success,
    }
