"""Stores the operations of databases. The record has a copy of the current one.

An operation has its own record, because its result must outlive a deleted database. That record is
not watched, because it has credentials.
"""

from collections.abc import Iterator
from copy import deepcopy

from diegod.database_tools.layout import RESTORING_KEY
from diegod.internal.v1 import command_pb2 as c
from diegod.internal.v1.command_pb2 import StoredDatabaseOperation
from diegod.models.cluster.epochs import epoch_of
from diegod.models.databases.operations import REMOVALS, is_active
from diegod.models.databases.records import StoredParts
from diegod.models.errors import Reason
from diegod.models.limits import DAY_MS
from diegod.models.timestamps import nanoseconds, stamp
from diegod.raftbbs.core import stored_text
from diegod.raftbbs.core.databases import lookup
from diegod.raftbbs.core.databases.following import confirm_packages, followed, new_record
from diegod.raftbbs.core.databases.inference import set_operation
from diegod.raftbbs.core.decision import Changed, Decision, Record, RecordsKept, Refused
from diegod.raftbbs.core.formats import FORMAT_8
from diegod.raftbbs.core.record_kind import BBS, USER, CommandRule, RecordKind
from diegod.raftbbs.core.resources import secrets, undeletion
from diegod.raftbbs.core.view import CommandContext, View
from diegod.v1.database_pb2 import Database, DatabaseOperation

_RETAINED_NS = DAY_MS * 1_000_000
_Operation = DatabaseOperation


def operation_key(domain: str, name: str, operation_id: int | None = None) -> str:
    """Without an ID, return the prefix of a database's keys. They sort by age."""
    return f"{domain}/{name}/" + ("" if operation_id is None else f"{operation_id:016x}")


def stored_operation(
    view: View, domain: str, name: str, operation_id: int
) -> StoredDatabaseOperation | None:
    return view.get(StoredDatabaseOperation, operation_key(domain, name, operation_id))


def outdated_step(view: View, step: c.DatabaseStep, context: CommandContext) -> Refused | None:
    """Reject the write of a step that was cancelled, or that another leader has finished."""
    record = lookup.stored_database(view, step.domain, step.name) or Database()
    operation = record.operation
    is_current = (operation.id, operation.revision) == (step.operation_id, step.revision)
    if is_current and is_active(operation) and epoch_of(operation.id) == epoch_of(context.revision):
        return None
    return _has_changed(step.name)


def start(view: View, command: c.StartDatabaseOperation, context: CommandContext) -> Decision:
    """Start an operation. The leader has checked the request against the given revisions."""
    stored = deepcopy(command.stored)
    record = lookup.stored_database(view, stored.domain, stored.name)
    known = record or Database()
    if (known.revision, known.operation.revision) != (
        command.record_revision,
        command.replaced_revision,
    ):
        return _has_changed(stored.name)
    records: list[Record] = [*_cancelled(view, known, context)]
    if command.HasField("secret"):
        saved = secrets.save(view, command.secret, context)
        if not isinstance(saved, RecordsKept):
            return saved
        records += saved.records
        if record is None and isinstance(secret := saved.records[0], c.StoredSecret):
            record = new_record(StoredParts(secret.versions[-1].secret))
    if record is None:
        return _has_changed(stored.name)
    if command.HasField("options"):
        record.ClearField("settings")
        record.ClearField("extensions")
        record.MergeFrom(command.options)
    operation = stored.operation
    operation.id = operation.revision = record.revision = context.revision
    operation.state, operation.by = _Operation.RUNNING, context.by
    operation.since.CopyFrom(stamp(context.at_ns))
    if operation.kind == _Operation.MOVE:
        records += _record_intent(view, record, operation)
    record.operation.CopyFrom(_summary(operation))
    kept = RecordsKept((*records, stored, record), context.revision, (*_expired(view, context),))
    return _with_undeleted(view, command, kept, context) if command.HasField("undelete") else kept


def _with_undeleted(
    view: View, command: c.StartDatabaseOperation, kept: RecordsKept, context: CommandContext
) -> Decision:
    """Bring back the volume in the command that brings back the secret."""
    deleted = undeletion.undeletable(view, command.undelete)
    if isinstance(deleted, Refused):
        return deleted
    if not deleted.data.volume.folders:
        return kept._replace(forgotten=(*kept.forgotten, deleted))
    back = undeletion.bring_back(view, deleted, command.undelete.new_name, context)
    if isinstance(back, Refused):
        return back
    return Changed(back.changes, back.records + kept.records, back.forgotten + kept.forgotten)


def _record_intent(view: View, record: Database, move: DatabaseOperation) -> list[Database]:
    """Set the source's `moving_to` with a move's second lease. Return the other changed record.

    A move that still waits for one of its databases therefore affects no deployment.
    """
    is_source = record.name == move.source
    other = lookup.stored_database(view, record.domain, move.target if is_source else move.source)
    if other is None or not is_active(held := other.operation):
        return []
    if (held.kind, held.source, held.target) != (move.kind, move.source, move.target):
        return []
    source, target = (record, other) if is_source else (other, record)
    source.moving_to = target.name
    if target.moving_to == source.name:  # the bindings return
        target.moving_to = ""
    return [other]


def save(view: View, command: c.SaveDatabaseOperation, context: CommandContext) -> Decision:
    """Store an operation's progress or its end."""
    stored = deepcopy(command.stored)
    operation = stored.operation
    old = stored_operation(view, stored.domain, stored.name, operation.id)
    if old is None or old.operation.revision != operation.revision or not is_active(old.operation):
        return _has_changed(stored.name)
    operation.revision = context.revision
    if not is_active(operation):
        _end(stored, context)
    record = lookup.stored_database(view, stored.domain, stored.name)
    if record is None or record.operation.id != operation.id:
        return RecordsKept((stored,), context.revision)
    record.operation.CopyFrom(_summary(operation))
    confirm_packages(record.image, stored.same_packages, context.at_ns)
    if not is_active(operation):
        parts = lookup.parts_of(view, record)
        _record_end(record, stored)
        if RESTORING_KEY in parts.secret.keys and not record.operation.kind:  # a cancelled restore
            set_operation(
                record, _Operation(kind=_Operation.RESTORE), operation.since, operation.by
            )
        record = followed(record, parts, parts, stamp(context.at_ns), operation.by)
    return RecordsKept((stored, record), context.revision)


def _record_end(record: Database, stored: StoredDatabaseOperation) -> None:
    """Replace the record's operation with the one that now waits for a user, if any."""
    operation = stored.operation
    if operation.state == _Operation.WAITING:
        return
    record.last_operation.CopyFrom(record.operation)
    record.ClearField("operation")
    has_succeeded = operation.state == _Operation.SUCCEEDED
    if has_succeeded and operation.kind == _Operation.RESTORE:
        record.restored_from = operation.source
        record.restored_at.CopyFrom(operation.restored_at)
    if has_succeeded and operation.kind in REMOVALS:
        record.moving_to = ""
        return
    if has_succeeded and operation.kind == _Operation.MOVE and operation.source == record.name:
        record.moving_to = ""
    if stored.suspended.kind:
        record.operation.CopyFrom(_summary(stored.suspended))
        record.operation.state = _Operation.WAITING
    elif record.moving_to:
        move = _Operation(kind=_Operation.MOVE, source=record.name, target=record.moving_to)
        move.by, move.problem = operation.by, operation.problem
        move.since.CopyFrom(operation.since)
        record.operation.CopyFrom(move)


def _cancelled(view: View, record: Database, context: CommandContext) -> Iterator[Record]:
    stored = stored_operation(view, record.domain, record.name, record.operation.id)
    if stored and is_active(operation := stored.operation):
        operation.state, operation.revision = _Operation.FAILED, context.revision
        operation.problem = stored_text.operation_cancelled(context.by)
        operation.reason = Reason.FAILED.value
        _end(stored, context)
        yield stored


def _end(stored: StoredDatabaseOperation, context: CommandContext) -> None:
    stored.operation.ended_at.CopyFrom(stamp(context.at_ns))
    stored.ClearField("plugin")
    stored.ClearField("repository")
    stored.ClearField("seed")


def _expired(view: View, context: CommandContext) -> Iterator[Record]:
    for each in view.scan(StoredDatabaseOperation):
        if 0 < nanoseconds(each.operation.ended_at) < context.at_ns - _RETAINED_NS:
            yield each


def _summary(operation: DatabaseOperation) -> DatabaseOperation:
    summary = deepcopy(operation)
    del summary.messages[:], summary.details[:]
    return summary


def _has_changed(name: str) -> Refused:
    return Refused(Reason.LOCK_COLLISION, f"the operation of database {name} has just changed")


KIND = RecordKind(
    name="database_operation",
    message=StoredDatabaseOperation,
    key=lambda each: operation_key(each.domain, each.name, each.operation.id),
    key_fields=("stored.domain", "stored.name"),
    from_format=FORMAT_8,
    commands={
        "start_database_operation": CommandRule(USER, start),
        "save_database_operation": CommandRule(BBS, save),
    },
)
