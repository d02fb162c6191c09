"""Starts a new epoch in an offline store, after a restore or the loss of its quorum.

One transaction migrates a state of an earlier format, applies the rest of the log, updates the rows
(`core.epochs`) and the counters, cuts the log to one entry, and sets the voters. After a crash, the
store is either the old or the new one.
"""

from dataclasses import dataclass, replace
from itertools import islice
from typing import TypeVar

from diegod.models.cluster.epochs import first_revision
from diegod.models.timestamps import stamp
from diegod.raftbbs.core.decision import Row
from diegod.raftbbs.core.epochs import carried_over
from diegod.raftbbs.core.kinds import WATCHED_KINDS, key_of
from diegod.raftbbs.core.resources.credentials import state_of
from diegod.raftbbs.core.view import Opening
from diegod.raftbbs.raft.journal import (
    LOG_TABLE,
    REGULAR,
    HardState,
    keep_only,
    last_index,
    read_entry,
    read_hard_state,
    write_hard_state,
)
from diegod.raftbbs.replica import Replica
from diegod.raftbbs.store import arrays, migration, recent_requests, stories
from diegod.raftbbs.store.counters import HASH_BYTES, Counters, write_counters
from diegod.raftbbs.store.environment import Environment, Table, WriteTransaction
from diegod.raftbbs.store.identity import META_TABLE, StoreIdentity, Voter
from diegod.raftbbs.store.identity import write as write_identity
from diegod.raftbbs.store.state import StateView
from diegod.raftbbs.store.tables import KeyedRows, NumberedRows, Tables
from diegod.v1.record_pb2 import (
    Change,
    Task,
)
from diegod.v1.user_pb2 import Credential

_ROWS_A_TIME = 1000

R = TypeVar("R", bound=Row)


@dataclass(frozen=True)
class NewEpoch:
    """The result of starting a new epoch."""

    identity: StoreIdentity
    revision: int
    failed_tasks: int
    entries_applied: int  # log entries that the member had not applied yet
    invalidated_credentials: int = 0


def sole_voter(
    identity: StoreIdentity, member: Voter, store_id: str, epoch: int, cluster_id: str = ""
) -> StoreIdentity:
    """Return the store's new identity: a single voter, with a new store ID."""
    return replace(
        identity,
        cluster_id=cluster_id or identity.cluster_id,
        member_id=member.id,
        store_id=store_id,
        voters=(replace(member, store_id=store_id),),
        learners=(),
        members_revision=0,
        epoch=epoch,
    )


def begin_epoch(
    environment: Environment,
    identity: StoreIdentity,
    cause: str,
    now_ns: int,
    *,
    finish_log: bool,
    machines_lost: bool = False,
) -> NewEpoch:
    """Start the epoch `identity.epoch`. With `finish_log`, apply the whole log first.

    An entry that is not known to be committed may have been acknowledged by the lost majority. Its
    client must expect that it was either applied or not, so applying it is safe.

    With `machines_lost`, every directory of a volume that is not shared awaits a refill.
    """
    tables = Tables.open(environment)
    meta, log = environment.table(META_TABLE), environment.table(LOG_TABLE)
    with environment.begin_write() as transaction:
        migration.migrate(tables, transaction)
        state = read_hard_state(transaction, meta)
        applied = 0
        if state is not None and finish_log:
            applied = _finish(transaction, log, state, Replica(tables))
            state = replace(state, applied_index=state.applied_index + applied)
        credentials = _count_valid_credentials(StateView(tables, transaction), now_ns)
        carrying = _Carrying(tables, transaction, identity, cause, now_ns, machines_lost)
        revision = carrying.run()
        _forget_members(transaction, meta, identity)
        if state is not None:
            keep_only(transaction, log, state.applied_index)
            end = state.applied_index
            write_hard_state(transaction, meta, HardState(state.term + 1, None, end, end))
    return NewEpoch(identity, revision, carrying.failed_tasks, applied, credentials)


def _count_valid_credentials(state: StateView, now_ns: int) -> int:
    revision = state.counters().revision
    credentials = (each for each in state.scan(Credential) if each.kind == Credential.CREDENTIAL)
    states = (state_of(each, revision, now_ns) for each in credentials)
    return sum(each == Credential.VALID for each in states)


def _forget_members(transaction: WriteTransaction, meta: Table, identity: StoreIdentity) -> None:
    """Forget the previous members: the new identity record is the only list of members."""
    transaction.clear(meta)
    write_identity(transaction, meta, identity)


def _finish(transaction: WriteTransaction, log: Table, state: HardState, replica: Replica) -> int:
    last = last_index(transaction, log)
    for index in range(state.applied_index + 1, last + 1):
        command, _, _ = read_entry(transaction, log, index)
        if command[:1] == REGULAR:
            replica.apply_entry(transaction, index, command[1:])
    return max(0, last - state.applied_index)


class _Carrying:
    """Migrates every row of a state to the new epoch."""

    def __init__(
        self,
        tables: Tables,
        transaction: WriteTransaction,
        identity: StoreIdentity,
        cause: str,
        now_ns: int,
        machines_lost: bool,
    ) -> None:
        self._tables = tables
        self._transaction = transaction
        self._before = StateView(tables, transaction).counters()
        # A backup is from the past, and replicated time would need ten times as long to catch up.
        self._at_ns = max(self._before.at_ns, now_ns)
        self._opening = Opening(
            identity.epoch, f"bbs/{identity.member_id}", cause, self._at_ns, machines_lost
        )
        self._revision = first_revision(identity.epoch)
        self.failed_tasks = 0

    def run(self) -> int:
        """Update all rows and counters, and return the last revision that was assigned."""
        tables = self._tables
        if self._revision <= self._before.revision:
            raise ValueError(f"revision {self._before.revision} is not from an earlier epoch")
        for kind in WATCHED_KINDS:  # other records have no revision and stay unchanged
            rows = tables.of_any_kind(kind.message)
            if isinstance(rows, NumberedRows):
                self._numbered(rows)
            else:
                self._keyed(rows)
        self._transaction.clear(tables.changes)
        self._transaction.clear(tables.comparisons)
        self._transaction.clear(tables.members.rows)
        recent_requests.clear(tables, self._transaction)  # their revisions are of the old epoch
        write_counters(tables, self._transaction, self._counters())
        return self._revision

    def _counters(self) -> Counters:
        """Return the new epoch's counters.

        The change history is dropped, so watchers must list all rows again.
        """
        return replace(
            self._before,
            revision=self._revision,
            at_ns=self._at_ns,
            changes=0,
            compacted=self._revision,
            state_hash=bytes(HASH_BYTES),
        )

    def _numbered(self, rows: NumberedRows[R]) -> None:
        after = b""
        while some := list(islice(rows.scan(self._transaction, after), _ROWS_A_TIME)):
            for number, row in some:
                if isinstance(row, Task):
                    self._count(row)
                if (carried := self._migrate_row(row)) is not None:
                    rows.put(self._transaction, number, carried)
                if isinstance(carried, Task):
                    arrays.record_outcome(self._tables, self._transaction, carried)
            after = some[-1][0]

    def _keyed(self, rows: KeyedRows[R]) -> None:
        for row in list(rows.scan(self._transaction)):
            name = key_of(row)
            if (carried := self._migrate_row(row)) is not None:
                rows.put(self._transaction, name, carried)
            else:
                rows.delete(self._transaction, name)

    def _migrate_row(self, row: R) -> R | None:
        """Migrate one row.

        Call this before writing the row, because its story is derived from the stored version.
        """
        carried = carried_over(row, self._opening, self._revision + 1)
        self._revision += carried is not None
        if carried is not None and self._needs_story_entry(carried):
            ledger = stories.StoryWriter(self._tables, self._transaction)
            stories.record_change(ledger, Change.CHANGED, carried, stamp(self._at_ns))
        return carried

    def _needs_story_entry(self, carried: Row) -> bool:
        """Whether the new epoch changed the row, so that its story needs an entry."""
        made = carried.provenance
        return (made.by, made.cause) == (self._opening.by, self._opening.cause)

    def _count(self, task: Task) -> None:
        self.failed_tasks += task.state not in (Task.COMPLETED, Task.RESOLVING)
