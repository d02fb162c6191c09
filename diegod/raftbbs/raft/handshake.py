"""Checks the first frame of a connection (the hello), which identifies the peer's store.

A certificate proves a peer's identity, but not that it still has its store. A member that lost its
disk has forgotten its votes and entries. If it took part under its old name, entries that were
committed with its help could be lost. So each member is tied to one store: the one in the member
list, or else the first one that it reported. Every frame from a peer with another store, or from a
peer that is not a member, is rejected.

This member's list may be out of date, if it has missed a membership change. So a peer with a newer
list is treated as an *acquaintance*. It may be our leader and receive our vote, as Raft allows for
any node, but frames that it sends in the name of a known member are not counted.
"""

from collections.abc import Callable, Sequence
from contextlib import suppress

from diegod.internal.v1.raft_pb2 import RaftFrame, RaftHello
from diegod.models.cluster.epochs import EPOCH_FIRST
from diegod.raftbbs.core.formats import FIRST_RELEASE
from diegod.raftbbs.raft import formats
from diegod.raftbbs.raft.frames import FrameRefused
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

NO_MEMBER = "it is not a member of this cluster, or was removed"

_OF_ACQUAINTANCES = frozenset(
    (
        "append_entries",
        "vote_request",
        "pre_vote_request",
        "stale_term",
        "timeout_now",
        "read_index_reply",  # counts only if it was asked, as the leader
        "snapshot_offer",
        "snapshot_chunk",
    )
)


class Handshake:
    """Which peers have said who they are, and are who they were."""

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
        self._said: dict[str, RaftHello] = {}
        self._members: set[str] = set()
        self._acquaintances: set[str] = set()
        self._complaints: dict[str, str] = {}  # of those that said something wrong

    def hello(self) -> RaftFrame:
        """The first frame that a peer gets from us on each connection."""
        identity = self._identity
        return RaftFrame(
            hello=RaftHello(
                cluster_id=identity.cluster_id,
                member_id=identity.member_id,
                store_id=identity.store_id,
                store_format=self._cluster_format(),
                format_max=FIRST_RELEASE,
                readable_format=CLUSTER_FORMAT,
                members_revision=self._peers.revision,
                epoch=identity.epoch,
                life=self._store_starts.life,
                process=self._store_starts.process,
            )
        )

    def store_of(self, peer: str) -> str:
        """The store that a member takes part with, by the record or since it first said so."""
        recorded = self._peers.store_id(peer)
        return recorded or known_store(self._transaction.reader, self._meta, peer)

    def knows(self, peer: str) -> bool:
        """Whether a member has said, and rightly, whose store it has."""
        return peer in self._members

    def reads(self, peer: str) -> int:
        """The latest format that a peer can read; while it is not known, what every release can."""
        return formats.reads(self._said[peer]) if self.knows(peer) else FIRST_RELEASE

    def counts(self, peer: str, kind: str) -> bool:
        """Whether a frame means anything from this peer. Refuses one of who has not said hello."""
        if peer in self._members:
            return True
        if peer not in self._acquaintances and kind != "busy":  # it can overtake the hello
            raise FrameRefused(self._complaints.get(peer, "it has not sent its hello frame"))
        return kind in _OF_ACQUAINTANCES

    @property
    def said(self) -> Sequence[str]:
        """All peers that have said something, members or acquaintances."""
        return sorted(self._said)

    def receive(self, peer: str, hello: RaftHello) -> None:
        """Take a hello; remember the store of a member that we meet for the first time."""
        self._forget(peer)
        if complaint := self._of_another(peer, hello):
            self._complaints[peer] = complaint  # also for frames that came right behind this one
            raise FrameRefused(complaint)
        self._store_starts.met(hello)
        self._said[peer] = hello
        self._judge(peer)

    def judge_again(self, peer: str) -> None:
        """The record of members has changed: what this peer said may be right now, or wrong.

        Then its next frame is refused: what was sent to it before still reaches it.
        """
        with suppress(FrameRefused):
            self._judge(peer)

    def _forget(self, peer: str) -> None:
        self._complaints.pop(peer, None)
        self._said.pop(peer, None)
        self._members.discard(peer)
        self._acquaintances.discard(peer)

    def _judge(self, peer: str) -> None:
        hello = self._said[peer]
        complaint = self._of_no_member(peer, hello)
        self._members.discard(peer)
        self._acquaintances.discard(peer)
        if not complaint:
            self._members.add(peer)
        elif hello.members_revision > self._peers.revision:
            self._acquaintances.add(peer)
        else:
            self._forget(peer)
            self._complaints[peer] = complaint
            raise FrameRefused(complaint)

    def _of_another(self, peer: str, hello: RaftHello) -> str:
        """Why this can't be a store of this peer and cluster; "" when it can."""
        if hello.cluster_id != self._identity.cluster_id:
            return f"its store belongs to the cluster {hello.cluster_id!r}"
        if hello.member_id != peer:
            return f"its store belongs to the member {hello.member_id!r}"
        if complaint := formats.complaint(hello, self._cluster_format()):
            return complaint
        if complaint := _other_epoch(hello.epoch or EPOCH_FIRST, self._identity.epoch):
            return complaint
        if not hello.store_id or hello.store_id == self._identity.store_id:
            return "its store has no unique id: it is a copy"
        return self._store_starts.complaint(hello)

    def _of_no_member(self, peer: str, hello: RaftHello) -> str:
        """Why this is not a member that we know; "" when it is."""
        if peer not in self._peers:
            return NO_MEMBER
        known = self.store_of(peer) or hello.store_id
        if hello.store_id != known:
            return f"its store is {hello.store_id!r}, but {known!r} is expected: it must not vote"
        if known != known_store(self._transaction.reader, self._meta, peer):
            remember_store(self._transaction.writer, self._meta, peer, known)
        return ""


def _other_epoch(theirs: int, ours: int) -> str:
    """A store of another epoch holds what a restore or a recovery has taken back, or does not hold
    what came after; "" when it is of ours."""
    if theirs == ours:
        return ""
    return (
        f"its store has epoch {theirs}, but this member has epoch {ours}: the member with the "
        "lower epoch must join again (diegod bbs join)"
    )
