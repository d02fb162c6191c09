"""Keeps a member's `NetworkIndex` current, and decides whether a cell can resume from it."""

import asyncio
import hashlib
from collections.abc import Callable, Iterator, Sequence

from diegod.models.network.reachability import has_same_defaults
from diegod.raftbbs.api.cluster.network_policy import default_policy, network_policy
from diegod.raftbbs.api.feed_index import FeedIndex
from diegod.raftbbs.api.member_handle import MemberHandle, unhurried
from diegod.raftbbs.api.service_feed.network_index import NetworkIndex
from diegod.raftbbs.api.service_feed.policy_changes import PolicyChanges
from diegod.raftbbs.api.service_feed.topics import FeedPosition
from diegod.raftbbs.store.state import StateView
from diegod.v1.record_pb2 import Cell, Change, Domain, NetworkNode


class LiveNetwork(FeedIndex):
    def __init__(self, handle: MemberHandle, on_change: Callable[[], None]) -> None:
        super().__init__(handle)
        self.index = NetworkIndex(0)
        self.policy_digest = b""
        self._policy_revision = 0
        self._policy_changes = PolicyChanges()
        self._on_change = on_change

    def can_resume(self, cell_id: str, position: FeedPosition, policy_digest: bytes) -> bool:
        """Whether this index had the cell's rows at its position.

        Members apply a change of the policy at different revisions, because they read it from a
        state that can be ahead of the feed. A cell must not learn the guids of another domain by
        claiming that it had them.
        """
        earliest = max(self.index.topics.oldest, self._policy_revision)
        return (
            earliest <= position.revision <= self.revision
            and policy_digest == self.policy_digest
            and position.served <= self.index.cell_domains.of_cell(cell_id)
        )

    async def _load(self, state: StateView) -> None:
        now = asyncio.get_running_loop().time()
        self.index, self._policy_changes = NetworkIndex(self.revision), PolicyChanges()
        self._read_policy(state)
        async for change in unhurried(_rows(state)):
            self.index.apply(change, now)
            self._policy_changes.note(change)
        self._read_policy(state)

    def _apply(self, changes: Sequence[Change]) -> None:
        now = asyncio.get_running_loop().time()
        self.index.topics.revision = self.revision
        has_new_rules = sum(map(self._policy_changes.note, changes)) > 0
        # A change of a domain announces a new setting.
        policy, has_domain = self.index.policy, any(each.HasField("domain") for each in changes)
        # For 0.6 only: the last condition, because nothing announces format 8.
        if has_new_rules or has_domain or not policy.isolate_new_domains:
            with self._handle.state() as state:
                if has_new_rules or not has_same_defaults(policy, default_policy(state)):
                    self._read_policy(state)
        for change in changes:
            self.index.apply(change, now)
        self._on_change()

    def _read_policy(self, state: StateView) -> None:
        policy = network_policy(state)
        digest = hashlib.blake2b(policy.SerializeToString(), digest_size=16).digest()
        if digest != self.policy_digest:
            self.policy_digest, self._policy_revision = digest, self.revision
        self.index.set_policy(self._policy_changes.with_host_ports(policy))


def _rows(state: StateView) -> Iterator[Change]:
    tables, transaction = state.tables, state.transaction
    yield from (Change(domain=row) for row in state.scan(Domain))
    yield from (Change(cell=row) for row in state.scan(Cell))
    yield from (Change(network_node=row) for row in state.scan(NetworkNode))
    yield from (Change(desired_lrp=row) for _, row in tables.desired_lrps.scan(transaction))
    yield from (Change(actual_lrp=row) for _, row in tables.actual_lrps.scan(transaction))
    yield from (Change(task=row) for _, row in tables.tasks.scan(transaction))
