"""Transfers leadership to another voter, so that clients do not wait for an election timeout.

The leader stops accepting proposals, waits until the target has its whole log, and instructs it to
campaign. If it is still the leader after the maximum election time, it resumes normal operation.
"""

from collections.abc import Callable
from dataclasses import dataclass

from diegod.internal.v1.raft_pb2 import RaftFrame
from diegod.raftbbs.raft import frames
from diegod.raftbbs.raft.api import Timing, TransferAnswer
from diegod.raftbbs.raft.journal import Journal
from diegod.raftbbs.raft.peers import Peers
from diegod.raftbbs.raft.pysyncobj_adapter import PySyncObjAdapter

Send = Callable[[str, RaftFrame], bool]


@dataclass(slots=True)
class _PendingTransfer:
    """A leadership transfer in progress, with its target, term and deadline."""

    id: int
    to: str
    term: int
    until: float
    timeout_now_sent: bool = False


class LeadershipTransfer:
    """The leader's side of leadership transfers. At most one runs at a time."""

    def __init__(
        self, library: PySyncObjAdapter, journal: Journal, peers: Peers, timing: Timing, send: Send
    ) -> None:
        self._library = library
        self._journal = journal
        self._peers = peers
        self.timing = timing
        self._send = send
        self._pending: _PendingTransfer | None = None
        self.answers: list[TransferAnswer] = []

    @property
    def to(self) -> str:
        """The target of the transfer in progress, or "" if there is none."""
        return "" if self._pending is None else self._pending.to

    def begin(self, id_: int, to: str, rejection: str, now: float) -> None:
        """Start a transfer, or answer with an error if `to` is invalid or `rejection` is set."""
        to = to or self._most_up_to_date_voter()
        if rejection := rejection or self._rejection_reason(to):
            self.answers.append(TransferAnswer(id_, False, rejection))
            return
        until = now + self.timing.election_max_s
        self._pending = _PendingTransfer(id_, to, self._library.term, until)

    def advance(self, now: float) -> None:
        """Advance or finish the transfer. Call this once per step, after the library's tick."""
        pending, library = self._pending, self._library
        if pending is None:
            return
        if not library.leads or library.term != pending.term:
            self._finish(True, "")
        elif now >= pending.until or pending.to not in self._peers.voters:
            self._finish(False, f"{pending.to} did not take over: this member is still the leader")
        elif (
            not pending.timeout_now_sent
            and library.match_index(pending.to) == self._journal.last_index
        ):
            pending.timeout_now_sent = self._send(pending.to, frames.timeout_now(pending.term))

    def _finish(self, ok: bool, detail: str) -> None:
        assert self._pending is not None
        self.answers.append(TransferAnswer(self._pending.id, ok, detail))
        self._pending = None

    def _most_up_to_date_voter(self) -> str:
        """Return the connected voter with the highest match index (lowest id on a tie), or ""."""
        library = self._library
        voters = [each for each in self._peers.voters if library.is_connected(each)]
        if not library.leads or not voters:
            return ""
        return max(voters, key=library.match_index)

    def _rejection_reason(self, to: str) -> str:
        if not self._library.leads:
            return "this member is not the leader"
        if self._pending is not None:
            return f"leadership is being transferred to {self._pending.to}"
        if not to:
            return "no other voter is connected"
        if to not in self._peers.voters:
            return f"{to} is not one of the other voters in this cluster"
        return "" if self._library.is_connected(to) else f"{to} is not connected"
