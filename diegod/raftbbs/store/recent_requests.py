"""Stores the outcomes of users' recent writes, so that a retry is not applied again.

A task, an LRP or a similar record stores only the last request that changed it (`core.requests`).
This table also recognizes a retry after another write has changed or removed the record. The
table's retention time and size limit are part of the cluster format.

The outcomes are not declared as a `RecordKind`: no command changes them directly, and a restore
deletes them.
"""

import hashlib
from itertools import islice

from diegod.internal.v1.command_pb2 import Command, Outcome, RecentRequest
from diegod.raftbbs.store.environment import ReadTransaction, WriteTransaction
from diegod.raftbbs.store.tables import Tables, number_key, number_of

RETAINED_NS = 15 * 60 * 1_000_000_000
REQUESTS_MAX = 10_000
#: Each new request deletes this many expired ones at most, so that no log entry deletes many.
_PRUNED_AT_ONCE = 8
_KEY_BYTES = 16


def outcome_of(
    tables: Tables, transaction: ReadTransaction, command: Command, now_ns: int
) -> Outcome | None:
    """Return the outcome of an earlier attempt, or None if the command is not a retry."""
    stored = _read(tables, transaction, _key(command))
    if stored is None or stored.expires_at_ns <= now_ns:
        return None
    if (stored.command, stored.digest) != (command.WhichOneof("command"), command.request_digest):
        return None
    stored.outcome.unchanged = True
    return stored.outcome


def add(
    tables: Tables, transaction: WriteTransaction, command: Command, outcome: Outcome, now_ns: int
) -> None:
    """Store a request's outcome. It replaces one with the same request ID, so IDs can be reused."""
    key = _key(command)
    if (replaced := _read(tables, transaction, key)) is not None:
        transaction.delete(tables.requests_by_expiry, expiry_key(key, replaced))
    stored = RecentRequest(
        digest=command.request_digest,
        command=command.WhichOneof("command") or "",
        expires_at_ns=now_ns + RETAINED_NS,
        outcome=outcome,
    )
    transaction.put(tables.requests, key, stored.SerializeToString(deterministic=True))
    transaction.put(tables.requests_by_expiry, expiry_key(key, stored), b"\0")
    _prune(tables, transaction, now_ns)


def clear(tables: Tables, transaction: WriteTransaction) -> None:
    transaction.clear(tables.requests)
    transaction.clear(tables.requests_by_expiry)


def expiry_key(key: bytes, stored: RecentRequest) -> bytes:
    return number_key(stored.expires_at_ns) + number_key(stored.outcome.revision) + key


def _key(command: Command) -> bytes:
    """Return the table key for a request: a hash of the user and the request ID.

    Keys are not encrypted, so they exclude the digest of the request, which may be derived from a
    password.
    """
    text = f"{command.by}\0{command.request_id}"
    return hashlib.blake2b(text.encode(), digest_size=_KEY_BYTES).digest()


def _read(tables: Tables, transaction: ReadTransaction, key: bytes) -> RecentRequest | None:
    encoded = transaction.get(tables.requests, key)
    return None if encoded is None else RecentRequest.FromString(encoded)


def _prune(tables: Tables, transaction: WriteTransaction, now_ns: int) -> None:
    for oldest, _ in list(islice(transaction.scan(tables.requests_by_expiry), _PRUNED_AT_ONCE)):
        if number_of(oldest) > now_ns and transaction.count(tables.requests) <= REQUESTS_MAX:
            return
        transaction.delete(tables.requests_by_expiry, oldest)
        transaction.delete(tables.requests, oldest[-_KEY_BYTES:])
