"""Wraps PySyncObj and disables its unsafe parts. No other module uses its private names.

The library implements the rules for elections and commits. This module replaces or disables
everything else: its clock and randomness (both are injected), pickle, dump files and forks,
membership changes, forwarding, and sockets. `pysyncobj_digests` rejects any other version of the
library, because a name that is overridden here may have moved.

In the simulation, the engines of several members share one process and each has its own clock. So
the two module globals that the library reads are set for the duration of each call, and only one
thread may call at a time.
"""

import _socket
import socket
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import Any

from pysyncobj import syncobj
from pysyncobj.node import Node
from pysyncobj.transport import Transport

from diegod.raftbbs.raft.api import Fatal, RaftRole, Timing
from diegod.raftbbs.raft.journal import Entry, Journal

# On import, the library replaces this function for the whole process with a Windows-only version
# (last line of pysyncobj/win_inet_pton.py), which breaks all address formatting. Restore it.
socket.inet_ntop = _socket.inet_ntop

SEND_BYTES_MAX = 4 << 20
"""The size at which the library closes a batch; the last entry may exceed it. It must be larger
than any entry, or the library would split that entry into pickled pieces.
"""

NOT_APPLIED = frozenset(
    (
        syncobj.FAIL_REASON.QUEUE_FULL,
        syncobj.FAIL_REASON.MISSING_LEADER,
        syncobj.FAIL_REASON.DISCARDED,  # another entry was committed at its index
        syncobj.FAIL_REASON.NOT_LEADER,
        syncobj.FAIL_REASON.REQUEST_DENIED,
    )
)
"""The library's failure reasons that guarantee that a proposal will never be applied."""
DUE = float("-inf")
"""A value for `heartbeat_at` that sends heartbeats in the next tick."""
APPLIED = syncobj.FAIL_REASON.SUCCESS

Message = dict[str, Any]
SendMessage = Callable[[str, Message], bool]
Done = Callable[[object, int], None]

_ROLES = (RaftRole.FOLLOWER, RaftRole.CANDIDATE, RaftRole.LEADER)
_NEVER = 10**15  # entries or seconds; disables the library's own compaction

syncobj.PIPE_NOTIFIER_ENABLED = False  # its pipe is full after 65,536 commands (F12b)


class PySyncObjAdapter:
    """One PySyncObj node. All calls must be made inside `frozen_time`."""

    def __init__(
        self,
        member: str,
        voters: Sequence[str],
        learners: Sequence[str],
        journal: Journal,
        timing: Timing,
        apply: Callable[[int, bytes], object],
        send_message: SendMessage,
    ) -> None:
        self._nodes: dict[str, Node] = {}
        core = _construct(member, journal, timing, send_message)
        core.apply = apply
        core._poller = _NoSockets()
        core._SyncObj__serializer = _NoSnapshots()
        core._SyncObj__raftLastApplied = journal.state.applied_index
        self._core = core
        self.set_peers(voters, learners)

    def set_peers(
        self, voters: Sequence[str], learners: Sequence[str], same: Sequence[str] = ()
    ) -> None:
        """Replace the peers. All of them receive entries, but only voters count for a majority.

        Replication progress is retained only for the peers in `same`, including promoted learners.
        Any other peer with a known id has a new store, and starts from scratch.
        """
        for peer in [each for each in self._nodes if each not in same]:
            self._forget(self._nodes.pop(peer))
        for peer in (*voters, *learners):
            if peer not in self._nodes:
                self._add_peer(peer)
        core = self._core
        core._SyncObj__otherNodes = {self._nodes[peer] for peer in voters}
        core._SyncObj__readonlyNodes = {self._nodes[peer] for peer in learners}

    def _add_peer(self, peer: str) -> None:
        """Add a peer with its next index at the end of the log, and start its response timeout."""
        core, node = self._core, Node(peer)
        self._nodes[peer] = node
        core._SyncObj__raftNextIndex[node] = core._SyncObj__raftLog[-1][1] + 1
        core._SyncObj__raftMatchIndex[node] = 0
        core._SyncObj__lastResponseTime[node] = syncobj.monotonicTime()

    def _forget(self, node: Node) -> None:
        core = self._core
        core._SyncObj__connectedNodes.discard(node)
        for known in ("raftNextIndex", "raftMatchIndex", "lastResponseTime"):
            getattr(core, f"_SyncObj__{known}").pop(node, None)

    # Raft state.

    @property
    def role(self) -> RaftRole:
        return _ROLES[self._core._SyncObj__raftState]

    @property
    def leads(self) -> bool:
        return bool(self._core._SyncObj__raftState == syncobj._RAFT_STATE.LEADER)

    @property
    def term(self) -> int:
        return int(self._core._SyncObj__raftCurrentTerm)

    @property
    def leader_id(self) -> str:
        leader = self._core._SyncObj__raftLeader
        return "" if leader is None else str(leader.id)

    @property
    def commit_index(self) -> int:
        return int(self._core._SyncObj__raftCommitIndex)

    @property
    def applied_index(self) -> int:
        return int(self._core._SyncObj__raftLastApplied)

    @property
    def noop_index(self) -> int:
        """The index of the no-op entry that started this leader's term. Valid only on a leader."""
        return int(self._core._SyncObj__noopIDx or 0)

    def next_index(self, peer: str) -> int:
        """Return the index of the next entry that the leader will send to a peer."""
        return int(self._core._SyncObj__raftNextIndex[self._nodes[peer]])

    def set_next_index(self, peer: str, index: int) -> None:
        self._core._SyncObj__raftNextIndex[self._nodes[peer]] = index

    def begin_log_at(self, index: int) -> None:
        """Move every peer's next index past `index`, the first entry left after compaction."""
        for peer, node in self._nodes.items():
            if self._core._SyncObj__raftNextIndex.get(node, index + 1) <= index:
                self.set_next_index(peer, index + 1)

    def match_index(self, peer: str) -> int:
        """Return the highest index that the leader knows to be replicated on a peer."""
        return int(self._core._SyncObj__raftMatchIndex[self._nodes[peer]])

    # Timers.

    @property
    def election_deadline(self) -> float:
        return float(self._core._SyncObj__raftElectionDeadline)

    @election_deadline.setter
    def election_deadline(self, at: float) -> None:
        self._core._SyncObj__raftElectionDeadline = at

    @property
    def heartbeat_at(self) -> float:
        """The time after which the leader's next tick sends heartbeats."""
        return float(self._core._SyncObj__newAppendEntriesTime)

    @heartbeat_at.setter
    def heartbeat_at(self, at: float) -> None:
        self._core._SyncObj__newAppendEntriesTime = at

    def set_election_timeouts(self, timing: Timing, min_delay_s: float = 0.0) -> None:
        """Update the election timeouts. The library rereads its settings on each use."""
        conf = self._core.conf
        conf.raftMinTimeout = timing.election_min_s + min_delay_s
        conf.raftMaxTimeout = conf.leaderFallbackTimeout = timing.election_max_s

    def note_response(self, peer: str) -> None:
        """Record a peer's response. Without responses from a majority, a leader steps down."""
        if node := self._nodes.get(peer):
            self._core._SyncObj__lastResponseTime[node] = syncobj.monotonicTime()

    def new_election_timeout(self) -> float:
        """Return a random duration between the minimum and maximum election timeouts."""
        return float(self._core._SyncObj__generateRaftTimeout())

    # Inputs.

    def connect(self, peer: str) -> None:
        """Let the library send to this peer."""
        self._core._SyncObj__connectedNodes.add(self._nodes[peer])

    def disconnect(self, peer: str) -> None:
        self._core._SyncObj__connectedNodes.discard(Node(peer))

    def is_connected(self, peer: str) -> bool:
        return Node(peer) in self._core._SyncObj__connectedNodes

    def deliver(self, peer: str, message: Message) -> None:
        """Pass a validated message to the library."""
        self._core._SyncObj__onMessageReceived(self._nodes.get(peer) or Node(peer), message)

    def propose(self, command: bytes, done: Done) -> None:
        """Append a command in the next tick if this member leads. `done` receives the outcome."""
        self._core._applyCommand(command, done)

    def tick(self) -> None:
        """Run the due elections, commits, applies, heartbeats and proposals."""
        self._core.doTick(0.0)

    def enter_term(self, term: int) -> None:
        """Become a follower in a higher term, by giving PySyncObj a vote request to reject."""
        self.deliver(
            "", {"type": "request_vote", "term": term, "last_log_term": -1, "last_log_index": 0}
        )

    def resign(self) -> None:
        """Step down to follower. The term has no leader until a member campaigns."""
        core = self._core
        core._SyncObj__setState(syncobj._RAFT_STATE.FOLLOWER)
        core._SyncObj__raftLeader = None


class _Core(syncobj.SyncObj):  # type: ignore[misc]  # the library has no types
    """A SyncObj whose unsafe private methods are overridden under their mangled names."""

    apply: Callable[[int, bytes], object]

    def _SyncObj__doApplyCommand(self, command: bytes) -> object:  # noqa: N802
        """Apply the command as an opaque entry with its index, instead of unpickling a call."""
        return self.apply(self._SyncObj__raftLastApplied + 1, command)

    def _SyncObj__parseChangeClusterRequest(self, command: bytes) -> None:  # noqa: N802
        """Do nothing: the library's own membership changes are disabled (F5)."""

    def _SyncObj__loadDumpFile(self, clearJournal: bool) -> None:  # noqa: N802, N803
        """Raise Fatal: the library would acknowledge a snapshot even if loading fails (F6)."""
        raise Fatal("PySyncObj tried to load a snapshot, but its snapshots are disabled")


class _Transport(Transport):  # type: ignore[misc]  # the library has no types
    """The library's transport. It only sends; `PySyncObjAdapter.deliver` handles receiving."""

    def __init__(self, send_message: SendMessage) -> None:
        super().__init__(None, None, None)
        self.send_message = send_message
        self.core: Any = None

    def send(self, node: Any, message: Message) -> bool:
        if message["type"] == "apply_command":
            self._reject_forwarding(message)
            return False
        return self.send_message(node.id, message)

    def _reject_forwarding(self, message: Message) -> None:
        """Fail a proposal that PySyncObj wants to forward to the leader.

        A forwarded proposal would never be answered if the leader's reply were lost (flaw F7).
        """
        done: Done = self.core._SyncObj__commandsWaitingReply.pop(message["request_id"])
        done(None, syncobj.FAIL_REASON.NOT_LEADER)


class _LibraryJournal:
    """An adapter that gives `Journal` the method names that the library calls."""

    def __init__(self, journal: Journal) -> None:
        self._journal = journal
        self.add = journal.add
        self.setCurrentTerm = journal.set_term
        self.setRaftCommitIndex = journal.set_commit_index

    def __len__(self) -> int:
        return len(self._journal)

    def __getitem__(self, item: int | slice) -> Entry | list[Entry]:
        return self._journal[item]

    def deleteEntriesFrom(self, position: int) -> None:  # noqa: N802
        self._journal.truncate_from(self._journal.first_index + position)

    def deleteEntriesTo(self, position: int) -> None:  # noqa: N802
        raise Fatal("PySyncObj tried to compact the log, which only diegod may do")

    def clear(self) -> None:
        raise Fatal("PySyncObj tried to clear the log")

    def getCurrentTerm(self) -> int:  # noqa: N802
        return self._journal.state.term

    def getVotedForNodeId(self) -> str | None:  # noqa: N802
        return self._journal.state.voted_for

    def getRaftCommitIndex(self) -> int:  # noqa: N802
        return self._journal.state.commit_index

    def onOneSecondTimer(self) -> None:  # noqa: N802
        """Do nothing: every step saves the journal."""


class _NoSockets:
    """A stub for the library's poller. There are no sockets, and a step never blocks."""

    def poll(self, timeout: float) -> None:
        """Return immediately."""


class _NoSnapshots:
    """A stub for the library's snapshot serializer.

    The library never takes or sends a snapshot, because the next entry that it sends is always in
    the log. This package implements compaction and snapshots itself (`snapshot`).
    """

    def checkSerializing(self) -> tuple[int, None]:  # noqa: N802
        return syncobj.SERIALIZER_STATE.NOT_SERIALIZING, None

    def cancelTransmisstion(self, node: object) -> None:  # noqa: N802 - the library's spelling
        """Do nothing: no transfer is ever in progress."""

    def getTransmissionData(self, node: object) -> None:  # noqa: N802
        raise Fatal(f"PySyncObj tried to send a snapshot to {node}, but its snapshots are disabled")

    def setTransmissionData(self, data: object) -> bool:  # noqa: N802
        raise Fatal("PySyncObj tried to receive a snapshot, but its snapshots are disabled")

    def serialize(self, data: object, id_: int) -> None:
        raise Fatal("PySyncObj tried to create a snapshot, but its snapshots are disabled")


class _InjectedRandom:
    """A replacement for the library's `random` module that uses an injected source."""

    def __init__(self, uniform: Callable[[float, float], float]) -> None:
        self._uniform = uniform

    def random(self) -> float:
        return self._uniform(0.0, 1.0)


@contextmanager
def frozen_time(now: float, uniform: Callable[[float, float], float]) -> Iterator[None]:
    """Give the library a fixed time and an injected random source inside the block."""
    before = syncobj.monotonicTime, syncobj.random
    syncobj.monotonicTime, syncobj.random = (lambda: now), _InjectedRandom(uniform)
    try:
        yield
    finally:
        syncobj.monotonicTime, syncobj.random = before


def _construct(member: str, journal: Journal, timing: Timing, send_message: SendMessage) -> Any:
    """Create the SyncObj, without peers and with `journal` in place of the library's own."""
    port = _Transport(send_message)
    make_journal = syncobj.createJournal
    syncobj.createJournal = lambda name: _LibraryJournal(journal)
    try:
        port.core = _Core(Node(member), [], _conf(timing), nodeClass=Node, transport=port)
    finally:
        syncobj.createJournal = make_journal
    return port.core


def _conf(timing: Timing) -> Any:
    return syncobj.SyncObjConf(
        autoTick=False,
        useFork=False,
        commandsWaitLeader=False,
        dynamicMembershipChange=False,
        appendEntriesUseBatch=False,  # send immediately on append and on apply (F18)
        appendEntriesPeriod=timing.heartbeat_s,
        appendEntriesBatchSizeBytes=SEND_BYTES_MAX,
        raftMinTimeout=timing.election_min_s,
        raftMaxTimeout=timing.election_max_s,
        connectionTimeout=timing.election_max_s,
        leaderFallbackTimeout=timing.election_max_s,  # a leader without a majority steps down (F8)
        logCompactionMinEntries=_NEVER,
        logCompactionMinTime=_NEVER,
        fullDumpFile=None,
        journalFile=None,
    )
