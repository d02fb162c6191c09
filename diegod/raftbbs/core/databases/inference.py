"""Guesses the operation of a client that writes a database's parts itself.

For 0.6 only: its clients do that, and its members must store the same records. The leader never
carries out such an operation, because it can be an abandoned deletion.
"""

from google.protobuf.timestamp_pb2 import Timestamp

from diegod.database_tools.layout import MEMBERS, REPOSITORY_KEY, RESTORING_KEY
from diegod.models.databases.records import StoredParts
from diegod.v1.database_pb2 import Database, DatabaseOperation
from diegod.v1.secret_pb2 import Secret

_Operation = DatabaseOperation
_STARTS = (_Operation.CREATE, _Operation.RESTORE)


def first_operation(parts: StoredParts, had_server: bool) -> DatabaseOperation:
    """Return the operation of a database that has no record yet."""
    kind = _Operation.NONE
    if not (parts.server or parts.has_data):
        had_data = parts.volume.removing if parts.volume else had_server
        kind = _after_data_removal(parts.secret) if had_data else _Operation.CREATE
    return _Operation(kind=_Operation.RESTORE if RESTORING_KEY in parts.secret.keys else kind)


def infer_operation(
    record: Database, before: StoredParts, parts: StoredParts, now: Timestamp, by: str
) -> None:
    """Update the record's waiting operation after a command has changed `before` to `parts`."""
    kind = _unfinished(record.operation.kind, before, parts)
    # A restore that a conversion follows has the members' memory, also after it becomes a creation.
    member_mb = record.operation.memory_mb if record.operation.kind in _STARTS else 0
    if member_mb and parts.server and not parts.has_members:
        kind = _Operation.CONVERT
    if kind != record.operation.kind:
        set_operation(record, _Operation(kind=kind, memory_mb=member_mb), now, by)


def set_operation(record: Database, operation: DatabaseOperation, now: Timestamp, by: str) -> None:
    record.ClearField("operation")
    if operation.kind:
        record.operation.CopyFrom(operation)
        record.operation.since.CopyFrom(now)
        record.operation.by = by


def _unfinished(
    kind: DatabaseOperation.Kind.ValueType, before: StoredParts, parts: StoredParts
) -> DatabaseOperation.Kind.ValueType:
    """Return the operation that is unfinished after a command, if `kind` was before it."""
    if (server := parts.server) is None:
        return _without_server(kind, before, parts)
    if before.server is None or kind in _STARTS:
        kind = _Operation.NONE  # the brain does the rest
    elif kind == _Operation.RECOVER and before.server.stopped and not server.stopped:
        kind = _Operation.NONE
    if parts.has_members and kind in (_Operation.NONE, _Operation.CONVERT):
        return _Operation.NONE if server.instances == MEMBERS else _Operation.CONVERT
    return kind


def _without_server(
    kind: DatabaseOperation.Kind.ValueType, before: StoredParts, parts: StoredParts
) -> DatabaseOperation.Kind.ValueType:
    is_recorded = kind in (_Operation.DELETE, _Operation.RESTORE)  # a restore can start again
    if before.has_volume and not parts.has_volume and not is_recorded:
        return _after_data_removal(parts.secret)
    if kind == _Operation.DELETE and parts.has_volume and not before.has_volume:
        kind = _Operation.CREATE
    if kind in _STARTS:  # a finished restore only needs a server
        return _Operation.RESTORE if RESTORING_KEY in parts.secret.keys else _Operation.CREATE
    return kind if kind == _Operation.DELETE else _Operation.NONE


def _after_data_removal(secret: Secret) -> DatabaseOperation.Kind.ValueType:
    """Assume a deletion, unless that would delete the key of an archive which can be restored."""
    return _Operation.NONE if REPOSITORY_KEY in secret.keys else _Operation.DELETE
