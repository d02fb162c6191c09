"""An index from each claimed name, such as a host name, to the domains and workloads that use it.

`models.network.claims` defines the claims. A key consists of the digest of the claim, the domain, a
NUL and the guid of the task or LRP that holds the claim. The guid is empty if an admin granted the
host name to the domain. A digest is used because keys are not encrypted.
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
    """Return one holder of the claimed name from each domain, with one seek per domain."""
    prefix, found = _digest(claim), []
    start, stop = prefix, prefix + b"\xff"
    while entry := next(transaction.scan(tables.claims, start=start, stop=stop), None):
        domain, _, guid = entry[0][_DIGEST_BYTES:].partition(b"\0")
        found.append(Claimant(domain.decode(), guid.decode()))
        start = prefix + domain + b"\1"
    return found


def holders(tables: Tables, transaction: ReadTransaction, claim: str) -> list[Claimant]:
    """Return every task, LRP or domain that holds the claimed name."""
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
    """Update the index after an LRP, a task or a domain changed from `old` to `new`.

    Keys are written in sorted order, because the state hash depends on the order of writes.
    """
    before, after = keys_of(old), keys_of(new)
    for key in sorted(before - after):
        transaction.delete(tables.claims, key)
    for key in sorted(after - before):
        transaction.put(tables.claims, key, _NOTHING)


def build(tables: Tables, transaction: WriteTransaction) -> None:
    """Add the claims of all LRPs, tasks and domains to the index."""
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
