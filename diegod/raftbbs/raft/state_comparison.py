"""Compares the members' state hashes, and quarantines a member whose state differs.

Every member saves its state hash at the same regularly spaced log indexes, the comparison indexes.
A follower reports its latest saved hash with each acknowledgement. The leader compares these hashes
and its own (`raftbbs.core.cluster.agreement`). It instructs a follower that differs from the
majority to stop, and stops itself if its own hash differs. A member stops by raising an exception
that ends the step and the process, so the wrong state is neither served nor replicated.
"""

from collections.abc import Callable, Sequence
from typing import Protocol

from diegod.internal.v1.raft_pb2 import AppendReply, Quarantine, RaftFrame
from diegod.raftbbs.core.cluster.agreement import Agreement, Comparison, Judgement
from diegod.raftbbs.raft import frames
from diegod.raftbbs.raft.api import Quarantined
from diegod.raftbbs.raft.step_transaction import StepTransaction
from diegod.raftbbs.store.counters import CLUSTER_FORMAT
from diegod.raftbbs.store.environment import ReadTransaction


class ReplicatedState(Protocol):
    """The queries that the log makes on the replicated state machine."""

    def cluster_format(self, transaction: ReadTransaction) -> int:
        """Return the current cluster format. Every member supports this format."""

    def last_comparison(self, transaction: ReadTransaction) -> Comparison | None:
        """Return the latest state hash that was saved for comparison between members, or None."""

    def comparison(self, transaction: ReadTransaction, index: int) -> Comparison | None:
        """Return the state hash at `index`, or None if it is not stored."""


class UncomparedState:
    """A state without hashes, for tests of the log alone."""

    def cluster_format(self, transaction: ReadTransaction) -> int:
        return CLUSTER_FORMAT

    def last_comparison(self, transaction: ReadTransaction) -> Comparison | None:
        return None

    def comparison(self, transaction: ReadTransaction, index: int) -> Comparison | None:
        return None


Send = Callable[[str, RaftFrame], bool]


class StateComparison:
    """This member's latest state hash and, on a leader, the hashes that followers reported."""

    def __init__(
        self,
        member_id: str,
        voters: Callable[[], Sequence[str]],
        state: ReplicatedState,
        transaction: StepTransaction,
        send: Send,
    ) -> None:
        self._member_id = member_id
        self._voters = voters
        self._state = state
        self._transaction = transaction
        self._send = send
        self._agreement = Agreement()
        self._alarms: tuple[str, ...] = ()
        self.cluster_format = state.cluster_format(transaction.reader)
        self.last = state.last_comparison(transaction.reader)

    def refresh(self, *, leads: bool, term: int) -> None:
        """Reload the cluster format and state hash after entries were applied.

        A leader compares a new hash with those of the followers.
        """
        reader = self._transaction.reader
        self.cluster_format = self._state.cluster_format(reader)
        last, self.last = self.last, self._state.last_comparison(reader)
        if leads and self.last is not None and self.last != last:
            self._agreement.says(self._member_id, self.last)
            self._quarantine_diverged(term)

    # On a follower.

    def add_hash(self, reply: RaftFrame) -> RaftFrame:
        """Add this member's latest state hash to an AppendEntries reply, and return the reply."""
        if self.last is not None:
            reply.append_reply.hash_index = self.last.index
            reply.append_reply.hash = self.last.state_hash
        return reply

    def on_quarantine(self, order: Quarantine) -> None:
        """Handle the leader's instruction to stop, which contains the majority's state hash.

        Raise Quarantined if this member has a different hash for the same log index.
        """
        own = self._state.comparison(self._transaction.reader, order.hash_index)
        if own is not None and own.state_hash != order.hash:
            raise Quarantined(own.index, own.state_hash, order.hash)

    # On a leader.

    def begin_leadership(self) -> None:
        """Discard the hashes reported in earlier terms, which may come from other stores."""
        self._agreement.clear()
        self._alarms = ()

    def forget(self, peer: str) -> None:
        """Discard a disconnected peer's hashes. It may reconnect with a different store."""
        self._agreement.forget(peer)
        self._update_alarms()

    def on_reply(self, peer: str, reply: AppendReply, term: int) -> None:
        """Record the state hash in a follower's reply, and compare it if it is new."""
        if not reply.hash:
            return
        reported = Comparison(reply.hash_index, reply.hash)
        if not self._agreement.says(peer, reported):
            return
        if not self._agreement.has_heard(self._member_id, reported.index):
            own = self._state.comparison(self._transaction.reader, reported.index)
            if own is not None:
                self._agreement.says(self._member_id, own)
        self._quarantine_diverged(term)

    def alarms(self, *, leads: bool) -> tuple[str, ...]:
        """Return a warning about the latest index at which the members' states differ, if any."""
        return self._alarms if leads else ()

    def _quarantine_diverged(self, term: int) -> None:
        """Quarantine the members that differ from the majority: followers first, then this one."""
        judgements = self._update_alarms()
        for judgement in judgements:
            for member in judgement.wrong:
                if member != self._member_id:
                    order = frames.quarantine(term, judgement.index, judgement.agreed or b"")
                    self._send(member, order)
        for judgement in judgements:
            if self._member_id in judgement.wrong:
                own = self._state.comparison(self._transaction.reader, judgement.index)
                digest = own.state_hash if own is not None else b""
                raise Quarantined(judgement.index, digest, judgement.agreed or b"")

    def _update_alarms(self) -> list[Judgement]:
        judgements = list(self._agreement.judgements(self._voters()))
        found = [text for text in map(_alarm, judgements) if text]
        self._alarms = tuple(found[:1])
        return judgements


def _alarm(judgement: Judgement) -> str:
    if judgement.undecided:
        return (
            f"the states of {' and '.join(judgement.undecided)} differ at entry "
            f"{judgement.index}, and none has a majority: start the other members so that a "
            "majority can decide"
        )
    if judgement.wrong:
        return (
            f"the state of {' and '.join(judgement.wrong)} at entry {judgement.index} differs from "
            "the majority's: it was instructed to stop"
        )
    return ""
