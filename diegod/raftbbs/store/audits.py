"""The audit log, which records which user changed what.

It also covers deleted records, and records that are not sent to watchers, such as secrets. Similar
changes in one Raft log entry, such as the creation of thousands of tasks, share one audit entry.
"""

from diegod.internal.v1.command_pb2 import Command, StoredDeletedData
from diegod.models.databases.operations import operation_name
from diegod.models.timestamps import stamp
from diegod.raftbbs.core.decision import Changed, Decision, Record, RecordRemoved, RecordsKept
from diegod.raftbbs.core.kinds import RULES, key_of
from diegod.raftbbs.core.resources.secrets import secret_key
from diegod.raftbbs.store.environment import WriteTransaction
from diegod.raftbbs.store.tables import Tables, number_key
from diegod.v1.app_pb2 import Release
from diegod.v1.audit_pb2 import AuditEntry
from diegod.v1.database_pb2 import Database
from diegod.v1.record_pb2 import ActualLrp

ENTRIES_MAX = 100_000
_NAMES_MAX = 10


class AuditTrail:
    """The audit entries for the changes that users make in one log entry."""

    def __init__(self) -> None:
        self._entries: list[AuditEntry] = []

    def note(
        self, command: Command, decision: Decision, revision: int, at_ns: int, person: str = ""
    ) -> None:
        kind: str = command.WhichOneof("command") or ""
        if not RULES[kind].audited:
            return
        if started := operation_name(command.start_database_operation.stored.operation):
            kind = f"{started}_database"
        last = self._entries[-1] if self._entries else None
        key = (command.by, command.credential_id, kind, command.cause)
        if last is None or (last.by, last.credential_id, last.command, last.cause) != key:
            last = AuditEntry(by=command.by, command=kind, cause=command.cause, at=stamp(at_ns))
            last.credential_id, last.person = command.credential_id, person
            self._entries.append(last)
        last.revision = revision
        last.count += 1
        user = command.remove_user.name or command.revoke_all.user
        secret = command.remove_secret
        name = command.port_forward.container or user or _name(decision)
        name = secret_key(secret.domain, secret.name) if secret.name else name
        if name and len(last.names) < _NAMES_MAX:
            last.names.append(name)

    def write(self, tables: Tables, transaction: WriteTransaction) -> None:
        if not self._entries:
            return
        for entry in self._entries:
            key = number_key(entry.revision)
            transaction.put(tables.audits, key, entry.SerializeToString(deterministic=True))
        while transaction.count(tables.audits) > ENTRIES_MAX:
            oldest = transaction.first_key(tables.audits)
            assert oldest is not None
            transaction.delete(tables.audits, oldest)


def _name(decision: Decision) -> str:
    """Return the name of the record that a command changed, or the LRP's guid for an instance."""
    match decision:
        case Changed(records=[*_, record]) if not _is_bookkeeping(record):
            return key_of(record)  # the rows changed because of this record
        case Changed():
            row = decision.row
            return row.process_guid if isinstance(row, ActualLrp) else key_of(row)
        case RecordsKept() if decision.records:  # without records, nothing changed
            return key_of(decision.records[-1])
        case RecordRemoved():
            return key_of(decision.record)
    return ""


def _is_bookkeeping(record: Record) -> bool:
    """A database, a draft, and what is stored for an undo accompany a row's change."""
    if isinstance(record, Database | StoredDeletedData):
        return True
    return isinstance(record, Release) and (not record.number or bool(record.changed_in_place))
