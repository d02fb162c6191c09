"""The index of claims (`models.network.claims`): which domains hold a name, and through what.

A key is the digest of the claim, the domain, a NUL and the holder's guid. The guid is empty if an
admin granted the host name to the domain. A digest is used because keys are not encrypted. The
index is empty before cluster format 4, and is built when the cluster reaches that format.
"""

import hashlib
from collections.abc import Iterator

from diegod.models.network import claims
from diegod.raftbbs.core.view import Claimant
from diegod.raftbbs.store.environment import ReadTransaction, WriteTransaction
from diegod.raftbbs.store.tables import Tables
from diegod.v1.record_pb2 import DesiredLrp, Domain, Task

Holder = DesiredLrp | Domain | Task

_DIGEST_BYTES = 16
_NOTHING = b"\0"


def claimants(tables: Tables, transaction: ReadTransaction, claim: str) -> list[Claimant]:
    """Return one holder from each domain that has the claim. It costs one seek per domain."""
    prefix, found = _digest(claim), []
    start, stop = prefix, prefix + b"\xff"
    while entry := next(transaction.scan(tables.claims, start=start, stop=stop), None):
        domain, _, guid = entry[0][_DIGEST_BYTES:].partition(b"\0")
        found.append(Claimant(domain.decode(), guid.decode()))
        start = prefix + domain + b"\1"
    return found


def holders(tables: Tables, transaction: ReadTransaction, claim: str) -> list[Claimant]:
    """Return every holder of the claim."""
    keys = (key[_DIGEST_BYTES:] for key, _ in transaction.scan(tables.claims, _digest(claim)))
    return [Claimant(*key.decode().split("\0", 1)) for key in keys]


def keys_of(row: Holder | None) -> frozenset[bytes]:
    if row is None:
        return frozenset()
    if isinstance(row, Domain):
        held, holder = claims.of_domain(row), f"{row.domain}\0"
    elif isinstance(row, Task):
        held, holder = claims.of_task(row), f"{row.domain}\0{row.task_guid}"
    else:
        held, holder = claims.of_lrp(row), f"{row.domain}\0{row.process_guid}"
    return frozenset(_digest(claim) + holder.encode() for claim in held)


def update(
    tables: Tables,
    transaction: WriteTransaction,
    old: Holder | None,
    new: Holder | None,
) -> None:
    """Update the index for one changed row. Keys are sorted, because writes are hashed in order."""
    before, after = keys_of(old), keys_of(new)
    for key in sorted(before - after):
        transaction.delete(tables.claims, key)
    for key in sorted(after - before):
        transaction.put(tables.claims, key, _NOTHING)


def build(tables: Tables, transaction: WriteTransaction) -> None:
    """Index every row."""
    for key in sorted(expected_keys(tables, transaction)):
        transaction.put(tables.claims, key, _NOTHING)


def expected_keys(tables: Tables, transaction: ReadTransaction) -> Iterator[bytes]:
    for _, desired in tables.desired_lrps.scan(transaction):
        yield from keys_of(desired)
    for _, task in tables.tasks.scan(transaction):
        yield from keys_of(task)
    for domain in tables.of(Domain).scan(transaction):
        yield from keys_of(domain)


def _digest(claim: str) -> bytes:
    return hashlib.blake2b(claim.encode(), digest_size=_DIGEST_BYTES).digest()
