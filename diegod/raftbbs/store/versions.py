"""Stores an LRP's recent versions, and removes the definitions that the LRP no longer needs.

A definition is retained while a stored version or a waiting update uses it, a failed update would
roll back to it, or an instance runs it. `core.lrps.versions` defines what a version is.
"""

from collections.abc import Iterable, Iterator, Sequence

from diegod.models.lifecycle.rollback_targets import origins
from diegod.raftbbs.core.formats import FORMAT_8
from diegod.raftbbs.store.environment import ReadTransaction, WriteTransaction
from diegod.raftbbs.store.tables import Tables, number_of
from diegod.v1.record_pb2 import ActualLrp, DesiredLrp, LrpVersion

#: Versions retained for each LRP, and definitions that retain their last stable version.
VERSIONS_KEPT = 20
_NUMBER_BYTES = 8
_VERSION_BYTES = 4


def version_key(number: bytes, version: int) -> bytes:
    return number + version.to_bytes(_VERSION_BYTES, "big")


def read(tables: Tables, transaction: ReadTransaction, number: bytes) -> Sequence[LrpVersion]:
    """Return an LRP's versions, oldest first."""
    stored = transaction.scan(tables.lrp_versions, number)
    return [LrpVersion.FromString(each) for _, each in stored]


def write(
    tables: Tables,
    transaction: WriteTransaction,
    number: bytes,
    row: DesiredLrp,
    versions: Sequence[LrpVersion],
    cluster_format: int,
) -> None:
    """Write an LRP's new or changed versions, and delete all but the last `VERSIONS_KEPT`.

    The version that a failed update would roll back to is retained, however old it is. So is the
    last stable version of each recent definition, however many restarts have followed it.
    """
    for each in versions:
        key = version_key(number, each.version)
        transaction.put(tables.lrp_versions, key, each.SerializeToString(deterministic=True))
    first = version_key(number, max(0, row.version - VERSIONS_KEPT + 1))
    old = list(transaction.scan(tables.lrp_versions, start=number, stop=first))
    retained = {_rollback_key(old, row.rollout.stable_definition_revision)}
    # For 0.6 only: the check of the format. Its members count restarts like other versions.
    if old and cluster_format >= FORMAT_8:
        targets = _rollback_targets(read(tables, transaction, number))
        retained.update(version_key(number, each) for each in targets)
    for key, _ in old:
        if key not in retained:
            transaction.delete(tables.lrp_versions, key)


def _rollback_targets(past: Sequence[LrpVersion]) -> Iterator[int]:
    """Yield the last stable version of each of the last `VERSIONS_KEPT` definitions."""
    origin = origins(past)
    recent = [*dict.fromkeys(reversed(origin.values()))][:VERSIONS_KEPT]
    stable = {origin[x.version]: x.version for x in past if x.outcome == LrpVersion.STABLE}
    return (stable[each] for each in recent if each in stable)


def _rollback_key(old: Sequence[tuple[bytes, bytes]], stable: int) -> bytes:
    """Return the key of the latest version in `old` with definition revision `stable`, or b""."""
    for key, stored in reversed(old):
        if stable and LrpVersion.FromString(stored).definition_revision == stable:
            return key
    return b""


def drop_unused_definitions(
    tables: Tables,
    transaction: WriteTransaction,
    number: bytes,
    row: DesiredLrp,
    instances: Iterable[ActualLrp],
) -> None:
    """Delete unused definitions. Read `instances` only if necessary: there may be thousands."""
    kept = {row.definition_revision, row.rollout.stable_definition_revision}
    kept.add(row.waiting.definition_revision)
    kept.update(each.definition_revision for each in read(tables, transaction, number))
    spare = [key for key in _definitions(tables, transaction, number) if _revision(key) not in kept]
    if spare:
        running = {instance.definition_revision for instance in instances}
        for key in spare:
            if _revision(key) not in running:
                transaction.delete(tables.lrp_definitions, key)


def delete(tables: Tables, transaction: WriteTransaction, number: bytes) -> None:
    """Delete all versions and definitions of a removed LRP."""
    for key, _ in list(transaction.scan(tables.lrp_versions, number)):
        transaction.delete(tables.lrp_versions, key)
    for key in list(_definitions(tables, transaction, number)):
        transaction.delete(tables.lrp_definitions, key)


def _definitions(tables: Tables, transaction: ReadTransaction, number: bytes) -> Iterator[bytes]:
    return (key for key, _ in transaction.scan(tables.lrp_definitions, number))


def _revision(key: bytes) -> int:
    return number_of(key[_NUMBER_BYTES:])
