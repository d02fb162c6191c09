"""Applies one committed log entry to the state. Nothing else changes the state.

For each command in the entry, the core decides on the state that the previous commands left. The
decision is recorded in the tick's transaction and returned as an outcome. An exception in a rule
becomes that command's outcome and writes nothing. This is the same on every member, because a rule
sees only the state. An unreadable row means that this member's own store is damaged, and stops the
member.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import overload

from google.protobuf.message import DecodeError

from diegod.internal.v1.command_pb2 import Batch, Command, Members, Outcome
from diegod.models.cluster.oldest_release import OLDEST_FORMAT
from diegod.models.errors import Reason
from diegod.raftbbs import core
from diegod.raftbbs.core.cluster.agreement import Comparison
from diegod.raftbbs.core.decision import (
    Changed,
    Decision,
    FormatRaised,
    NewMembers,
    RecordRemoved,
    RecordsKept,
    Refused,
    Unchanged,
)
from diegod.raftbbs.core.kinds import KIND_OF
from diegod.raftbbs.core.view import CommandContext
from diegod.raftbbs.store import members, recent_requests
from diegod.raftbbs.store.audits import AuditTrail
from diegod.raftbbs.store.envelope import EnvelopeError
from diegod.raftbbs.store.environment import ReadTransaction, StoreFailed, WriteTransaction
from diegod.raftbbs.store.state import HISTORY_CHANGES, FormatUnknown, StateView, StateWriter
from diegod.raftbbs.store.tables import Tables
from diegod.v1.record_pb2 import Change, Provenance
from diegod.v1.user_pb2 import Credential


class Outcomes(Sequence[Outcome]):
    """One outcome per command.

    They are built lazily, because only the member that proposed the entry reads them.
    """

    def __init__(self, decisions: Sequence[Decision | Outcome] = ()) -> None:
        self._decisions = decisions

    def __len__(self) -> int:
        return len(self._decisions)

    @overload
    def __getitem__(self, at: int) -> Outcome: ...

    @overload
    def __getitem__(self, at: slice) -> list[Outcome]: ...

    def __getitem__(self, at: int | slice) -> Outcome | list[Outcome]:
        if isinstance(at, slice):
            return [_outcome(decision) for decision in self._decisions[at]]
        return _outcome(self._decisions[at])


@dataclass(frozen=True)
class AppliedEntry:
    """The result of applying an entry. Watchers receive all of its `changes` together."""

    outcomes: Sequence[Outcome]
    changes: Sequence[Change]
    revision: int
    at_ns: int


class Replica:
    def __init__(self, tables: Tables, history_changes: int = HISTORY_CHANGES) -> None:
        self._tables = tables
        self._history_changes = history_changes

    def read_members(self, transaction: ReadTransaction) -> Members:
        """Read the member list from a state."""
        return members.read(self._tables, transaction)

    def apply_entry(
        self, transaction: WriteTransaction, index: int, payload: bytes
    ) -> AppliedEntry:
        """Apply the batch of one log entry within the transaction of the tick."""
        state = StateWriter(self._tables, transaction, self._history_changes)
        if state.cluster_format() < OLDEST_FORMAT:
            raise FormatUnknown("this member has no state that it can update: join it again")
        changes: list[Change] = []
        decisions: list[Decision | Outcome] = []
        audits = AuditTrail()
        try:
            batch = Batch.FromString(payload)
        except DecodeError:  # no release writes such an entry, so every member ignores it
            batch = Batch()
        state.advance_time(batch.at_ns, batch.stood_still_since_ns)
        for command in batch.commands:
            decisions.append(self._apply_once(state, command, changes, audits))
        audits.write(self._tables, transaction)
        state.close(index)
        return AppliedEntry(Outcomes(decisions), changes, state.now.revision, state.now.at_ns)

    # The parts of the state that the log needs.

    def cluster_format(self, transaction: ReadTransaction) -> int:
        return StateView(self._tables, transaction).cluster_format()

    def last_comparison(self, transaction: ReadTransaction) -> Comparison | None:
        return StateView(self._tables, transaction).last_comparison()

    def comparison(self, transaction: ReadTransaction, index: int) -> Comparison | None:
        return StateView(self._tables, transaction).comparison(index)

    def _apply_once(
        self, state: StateWriter, command: Command, changes: list[Change], audits: AuditTrail
    ) -> Decision | Outcome:
        """Apply a command unless it is a retry.

        A retry of a user's recent write gets the outcome of the attempt that was applied.
        """
        is_tracked = bool(command.request_digest) and command.by.startswith(f"{core.USER}/")
        if not is_tracked:
            return self._apply(state, command, changes, audits)
        tables, transaction, now_ns = self._tables, state.transaction, state.now.at_ns
        if earlier := recent_requests.outcome_of(tables, transaction, command, now_ns):
            return earlier
        decision = self._apply(state, command, changes, audits)
        if _has_effect(decision):
            recent_requests.add(tables, transaction, command, _outcome(decision), now_ns)
        return decision

    def _apply(
        self, state: StateWriter, command: Command, changes: list[Change], audits: AuditTrail
    ) -> Decision:
        now, by, cause = state.now, command.by, command.cause
        context = CommandContext(now.revision + 1, now.at_ns, by, command.cell_incarnation, cause)
        decision = _decided(state, command, context)
        if isinstance(decision, Changed):
            provenance = Provenance()  # setting fields is faster than passing keywords
            provenance.revision, provenance.by, provenance.cause = context.revision, by, cause
            provenance.request_id = command.request_id
            if decision.records:
                state.write_records(decision.records, context.revision)
            for record in decision.forgotten:
                state.remove_record(record, context.revision)
            changes.extend(state.record(decision.changes, provenance))
            if command.HasField("expire_task"):
                state.count_collected_task()
        elif isinstance(decision, NewMembers):
            state.record_members(decision.members)
        elif isinstance(decision, RecordsKept):
            state.write_records(decision.records, decision.revision)
            for record in decision.forgotten:
                state.remove_record(record, decision.revision)
        elif isinstance(decision, RecordRemoved):
            for record in (decision.record, *decision.dependents):
                state.remove_record(record, decision.revision)
        elif isinstance(decision, FormatRaised):
            state.raise_format(decision.cluster_format)
            if decision.changes:
                provenance = Provenance(revision=context.revision, by=by, cause=cause)
                changes.extend(state.record(decision.changes, provenance))
        if context.role == core.USER and _has_effect(decision):
            credential = state.get(Credential, command.credential_id)
            person = credential.person if credential else ""
            audits.note(command, decision, state.now.revision, state.now.at_ns, person)
        return decision


def _decided(state: StateWriter, command: Command, context: CommandContext) -> Decision:
    try:
        return core.apply(state, command, context)
    except (StoreFailed, EnvelopeError, DecodeError, MemoryError):
        raise  # a failure of this member, not of the command; the others continue
    except Exception as error:
        return Refused(Reason.INVALID_REQUEST, f"the command cannot be applied: {error!r}")


def _has_effect(decision: Decision) -> bool:
    is_repeat = isinstance(decision, RecordsKept) and decision.is_repeat
    return not (is_repeat or isinstance(decision, Refused | Unchanged))


def _outcome(decision: Decision | Outcome) -> Outcome:
    if isinstance(decision, Outcome):
        return decision
    if isinstance(decision, Refused):
        return Outcome(reason=decision.reason.value, message=decision.message)
    if isinstance(decision, NewMembers):
        return Outcome(revision=decision.members.revision)
    if isinstance(decision, RecordsKept | RecordRemoved):
        return Outcome(revision=decision.revision, unchanged=not _has_effect(decision))
    if isinstance(decision, FormatRaised):
        return Outcome()
    row = decision.row
    outcome = Outcome(revision=row.provenance.revision, unchanged=isinstance(decision, Unchanged))
    getattr(outcome, KIND_OF[type(row)].name).CopyFrom(row)
    return outcome
