"""Checks the first frame of a connection (the hello), which identifies the peer's store.

A certificate proves a peer's identity, but not that it still has its store. A member that lost its
disk has forgotten its votes and entries. If it took part under its old name, entries that were
committed with its help could be lost. So each member is tied to one store: the one in the member
list, or else the first one that it reported. Every frame from a peer with another store, or from a
peer that is not a member, is rejected.

This member's list may be out of date, if it has missed a membership change. So a peer with a newer
list is accepted as an *unlisted peer*. It may be our leader and receive our vote, as Raft allows
for any node, but frames that it sends in the name of a known member are not counted.
"""

from collections.abc import Callable, Sequence
from contextlib import suppress

from diegod.internal.v1.raft_pb2 import RaftFrame, RaftHello
from diegod.models.cluster.oldest_release import OLDEST_FORMAT
from diegod.raftbbs.raft import formats
from diegod.raftbbs.raft.frames import FrameRejected
from diegod.raftbbs.raft.peers import Peers
from diegod.raftbbs.raft.step_transaction import StepTransaction
from diegod.raftbbs.raft.store_starts import StoreStarts
from diegod.raftbbs.store.counters import CLUSTER_FORMAT
from diegod.raftbbs.store.environment import Environment
from diegod.raftbbs.store.identity import (
    META_TABLE,
    StoreIdentity,
    known_store,
    remember_store,
)

NOT_A_MEMBER = "it is not a member of this cluster, or was removed"

_KINDS_FROM_UNLISTED_PEERS = frozenset(
    (
        "append_entries",
        "vote_request",
        "pre_vote_request",
        "stale_term",
        "timeout_now",
        "read_index_reply",  # used only if the request went to this peer as the leader
        "snapshot_offer",
        "snapshot_chunk",
    )
)


class Handshake:
    """The hellos received from peers, and whether each peer has the expected store."""

    def __init__(
        self,
        identity: StoreIdentity,
        environment: Environment,
        transaction: StepTransaction,
        peers: Peers,
        cluster_format: Callable[[], int],
        store_starts: StoreStarts,
    ) -> None:
        self._identity = identity
        self._cluster_format = cluster_format
        self._store_starts = store_starts
        self._meta = environment.table(META_TABLE)
        self._transaction = transaction
        self._peers = peers
        self._hellos: dict[str, RaftHello] = {}
        self._members: set[str] = set()
        self._unlisted_peers: set[str] = set()
        self._rejections: dict[str, str] = {}  # the reason for each rejected peer

    def hello(self) -> RaftFrame:
        """Build the hello, the first frame that this member sends on each connection."""
        identity = self._identity
        return RaftFrame(
            hello=RaftHello(
                cluster_id=identity.cluster_id,
                member_id=identity.member_id,
                store_id=identity.store_id,
                store_format=self._cluster_format(),
                readable_format=CLUSTER_FORMAT,
                members_revision=self._peers.revision,
                epoch=identity.epoch,
                life=self._store_starts.life,
                process=self._store_starts.process,
            )
        )

    def expected_store_id(self, peer: str) -> str:
        """Return the store id that a peer must have.

        The id comes from the member list. If the list has none, it is the id that the peer reported
        when it first connected.
        """
        recorded = self._peers.store_id(peer)
        return recorded or known_store(self._transaction.reader, self._meta, peer)

    def is_verified_member(self, peer: str) -> bool:
        """Return whether the peer is a member whose hello was accepted."""
        return peer in self._members

    def readable_format(self, peer: str) -> int:
        """Return the highest cluster format that a peer is known to read."""
        is_known = self.is_verified_member(peer)
        return self._hellos[peer].readable_format if is_known else OLDEST_FORMAT

    def accepts(self, peer: str, kind: str) -> bool:
        """Return whether a frame of this kind from the peer should be processed.

        Raise `FrameRejected` if the peer has no accepted hello.
        """
        if peer in self._members:
            return True
        if peer not in self._unlisted_peers and kind != "busy":  # it can precede the hello
            raise FrameRejected(self._rejections.get(peer, "it has not sent its hello frame"))
        return kind in _KINDS_FROM_UNLISTED_PEERS

    @property
    def accepted_peers(self) -> Sequence[str]:
        """The peers whose hello was accepted, including those not in this member's list."""
        return sorted(self._hellos)

    def receive(self, peer: str, hello: RaftHello) -> None:
        """Validate a hello, or raise `FrameRejected`. Record the store id of a new member."""
        self._forget(peer)
        if reason := self._identity_error(peer, hello):
            self._rejections[peer] = reason  # also rejects the frames that follow this one
            raise FrameRejected(reason)
        self._store_starts.record_start(hello)
        self._hellos[peer] = hello
        self._classify(peer)

    def revalidate(self, peer: str) -> None:
        """Validate a peer's hello again after the member list has changed.

        If the hello is now invalid, the error is deferred to the peer's next frame, so frames that
        were already sent to the peer still reach it.
        """
        with suppress(FrameRejected):
            self._classify(peer)

    def _forget(self, peer: str) -> None:
        self._rejections.pop(peer, None)
        self._hellos.pop(peer, None)
        self._members.discard(peer)
        self._unlisted_peers.discard(peer)

    def _classify(self, peer: str) -> None:
        hello = self._hellos[peer]
        reason = self._membership_error(peer, hello)
        self._members.discard(peer)
        self._unlisted_peers.discard(peer)
        if not reason:
            self._members.add(peer)
        elif hello.members_revision > self._peers.revision:
            self._unlisted_peers.add(peer)
        else:
            self._forget(peer)
            self._rejections[peer] = reason
            raise FrameRejected(reason)

    def _identity_error(self, peer: str, hello: RaftHello) -> str:
        """Return why the hello's store cannot belong to this peer and cluster, or ""."""
        if hello.cluster_id != self._identity.cluster_id:
            return f"its store belongs to the cluster {hello.cluster_id!r}"
        if hello.member_id != peer:
            return f"its store belongs to the member {hello.member_id!r}"
        if reason := formats.compatibility_error(hello, self._cluster_format()):
            return reason
        if reason := _epoch_error(hello.epoch, self._identity.epoch):
            return reason
        if not hello.store_id or hello.store_id == self._identity.store_id:
            return "its store has no unique id: it is a copy"
        return self._store_starts.duplicate_error(hello)

    def _membership_error(self, peer: str, hello: RaftHello) -> str:
        """Return an error if the peer is not a member or has an unexpected store, otherwise "".

        The store id of an accepted peer is saved, so that later hellos can be compared with it.
        """
        if peer not in self._peers:
            return NOT_A_MEMBER
        known = self.expected_store_id(peer) or hello.store_id
        if hello.store_id != known:
            return f"its store is {hello.store_id!r}, but {known!r} is expected: it must not vote"
        if known != known_store(self._transaction.reader, self._meta, peer):
            remember_store(self._transaction.writer, self._meta, peer, known)
        return ""


def _epoch_error(theirs: int, ours: int) -> str:
    """Return an error message if the epochs differ, and otherwise "".

    A store of another epoch contains entries that a restore or recovery has discarded, or lacks the
    entries written after it.
    """
    if theirs == ours:
        return ""
    return (
        f"its store has epoch {theirs}, but this member has epoch {ours}: the member with the "
        "lower epoch must join again (diegod bbs join)"
    )
