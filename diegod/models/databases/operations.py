"""The states of a database's operation, and which request may take its place. Pure."""

from diegod.v1.database_pb2 import DatabaseOperation

#: For 0.6 only: the first cluster format in which the leader carries out operations.
OPERATIONS_FORMAT = 8
_Operation = DatabaseOperation
REMOVALS = (_Operation.REMOVE, _Operation.DELETE)
#: A client carries these out, and renews their lease.
LEASED = (_Operation.MOVE, _Operation.IMPORT)
LEASE_S = 15.0
#: These can leave a database half changed, so they wait for a user until they are finished.
_UNFORGETTABLE = (_Operation.CONVERT, _Operation.RECOVER, _Operation.ROTATE)

OPERATION_NOUNS = {
    "create": "creation",
    "restore": "restore",
    "convert": "conversion",
    "recover": "recovery",
    "remove": "removal",
    "delete": "deletion",
    "rotate": "rotation",
    "update": "update",
    "move": "move of its bindings",
    "import": "import",
}


def operation_name(operation: DatabaseOperation) -> str:
    """Return a key of `OPERATION_NOUNS`. It is "" for none, and for one of a later release."""
    names = {value: name.lower() for name, value in _Operation.Kind.items() if value}
    return names.get(operation.kind, "")


def operation_noun(operation: DatabaseOperation) -> str:
    return OPERATION_NOUNS.get(operation_name(operation), "operation")


def is_active(operation: DatabaseOperation) -> bool:
    """Whether the leader or a client carries it out."""
    return operation.state in (_Operation.RUNNING, _Operation.STUCK)


def cancels(new: DatabaseOperation, active: DatabaseOperation, *, has_members: bool) -> bool:
    """Whether a request takes the place of an active operation, instead of waiting for it."""
    if new.kind == _Operation.DELETE and active.kind in (_Operation.CREATE, _Operation.RESTORE):
        return True
    if _returns_to_one_server(new, active):
        return not has_members
    if active.state != _Operation.STUCK:
        return False
    if new.kind == _Operation.CREATE:
        return active.kind in REMOVALS
    return new.kind in (_Operation.RECOVER, _Operation.ROTATE, *REMOVALS)


def remains_unfinished(old: DatabaseOperation, new: DatabaseOperation) -> bool:
    """Whether a user must still finish `old` after `new` has taken its place."""
    if old.kind not in _UNFORGETTABLE or _returns_to_one_server(new, old):
        return False
    return old.kind != new.kind or new.workload not in ("", old.workload)


def _returns_to_one_server(new: DatabaseOperation, old: DatabaseOperation) -> bool:
    return (old.kind, new.kind, new.change.replicas) == (_Operation.CONVERT, _Operation.UPDATE, 1)
