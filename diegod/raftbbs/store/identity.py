"""A store's identity record: which cluster and member it belongs to, and who the voters are.

A store is created once, for example by `diegod bbs init` or `diegod dev`; a starting member only
loads it. So a member whose disk was lost or swapped cannot return as a voter that has forgotten its
votes. Members compare their identities in `raftbbs.raft.handshake`. The caller locks the directory.
"""

import json
from dataclasses import asdict, dataclass, fields
from pathlib import Path
from typing import Any

from diegod.raftbbs.store import envelope
from diegod.raftbbs.store.counters import CLUSTER_FORMAT, Counters, write_counters
from diegod.raftbbs.store.envelope import EnvelopeError
from diegod.raftbbs.store.environment import (
    MAP_SIZE_BYTES,
    Environment,
    ReadTransaction,
    StoreMissing,
    Table,
    WriteTransaction,
)
from diegod.raftbbs.store.key_registry import KeysRefused, unlock
from diegod.raftbbs.store.tables import Tables
from diegod.security.at_rest import NO_KEYS, Keyring
from diegod.world.atomic_files import sync_directory

STORE_FORMAT = envelope.FORMAT
META_TABLE = "meta"
_KEY = b"birth"


class StoreRefused(Exception):  # noqa: N818  # named for the condition
    """A store cannot be opened or created in this directory. The message gives the reason."""


@dataclass(frozen=True)
class Voter:
    """A member and its addresses.

    If `store_id` is empty, the first store ID that the member reports is accepted.
    """

    id: str
    api_address: str
    raft_address: str
    store_id: str = ""


@dataclass(frozen=True)
class StoreIdentity:
    """The record that is written when a store is created. It does not change while a member runs.

    Later membership changes are in the state, which takes precedence (`store/members.py`). For a
    member that joined an existing cluster, this record holds the member list at the time of
    joining, because the member's state has an older list until it has caught up.
    """

    cluster_id: str
    cluster_name: str
    member_id: str
    store_id: str
    voters: tuple[Voter, ...]
    epoch: int = 1
    store_format: int = STORE_FORMAT
    learners: tuple[Voter, ...] = ()  # members that receive the log, but do not vote yet
    members_revision: int = 0  # the revision of this member list; 0 for the initial list

    def __post_init__(self) -> None:
        ids = [member.id for member in (*self.voters, *self.learners)]
        if self.member_id not in ids or len(set(ids)) != len(ids):
            raise ValueError(f"the members {ids} must be unique and include {self.member_id!r}")
        if not (self.cluster_id and self.store_id):
            raise ValueError("a store needs a cluster ID and a store ID")

    @property
    def peers(self) -> tuple[str, ...]:
        """The sorted IDs of the other voters."""
        return tuple(sorted(voter.id for voter in self.voters if voter.id != self.member_id))


def create(directory: Path, identity: StoreIdentity, *, durable: bool = True) -> None:
    """Create a new member's store in a directory that is empty or does not exist.

    The first members of a cluster start with a state of the latest format. A member that joins
    starts without a state, and gets the leader's.
    """
    if directory.exists() and any(directory.iterdir()):
        raise StoreRefused(
            f"{directory} is not empty: to prevent data loss, a store is only created in an empty "
            "directory"
        )
    environment = Environment.open(directory, create=True, durable=durable)
    try:
        meta, tables = environment.table(META_TABLE), Tables.open(environment)
        with environment.begin_write() as transaction:
            write(transaction, meta, identity)
            if not identity.members_revision:
                write_counters(tables, transaction, Counters(cluster_format=CLUSTER_FORMAT))
    finally:
        environment.close()
    sync_directory(directory)
    sync_directory(directory.parent)


def load(
    directory: Path,
    *,
    member_id: str | None = None,
    cluster_id: str | None = None,
    durable: bool = True,
    map_size: int = MAP_SIZE_BYTES,
    keyring: Keyring = NO_KEYS,
) -> tuple[Environment, StoreIdentity]:
    """Open a store, and return it with its identity.

    Raise StoreRefused if the store is missing, or if its identity does not match `member_id` and
    `cluster_id` (None matches any). All later writes are encrypted with the active key of
    `keyring`.
    """
    try:
        environment = Environment.open(directory, durable=durable, map_size=map_size)
    except StoreMissing:
        raise StoreRefused(_no_store_message(directory)) from None
    try:
        identity = read(environment)
        _check_expected(directory, identity, member_id, cluster_id)
        unlock(environment, keyring)
    except KeysRefused as error:
        environment.close()
        raise StoreRefused(str(error)) from None
    except BaseException:
        environment.close()
        raise
    return environment, identity


def read(environment: Environment) -> StoreIdentity:
    """Return the identity record of an open store."""
    meta = environment.table(META_TABLE)
    try:
        with environment.begin_read() as transaction:
            stored = transaction.get(meta, _KEY)
    except EnvelopeError as error:
        raise StoreRefused(f"the store in {environment.path} cannot be read: {error}") from None
    if stored is None:
        raise StoreRefused(
            f"the store in {environment.path} has no identity record: its creation was "
            "interrupted, or it is damaged. Move the directory away. Then rejoin an existing "
            "member with `diegod bbs join ADDRESS --replace`, or create a new member's store again"
        )
    return _from_json(stored)


def known_store(transaction: ReadTransaction, meta: Table, peer: str) -> str:
    """Return the store ID that a peer first reported to this member, or ""."""
    stored = transaction.get(meta, _store_key(peer))
    return "" if stored is None else stored.decode()


def remember_store(transaction: WriteTransaction, meta: Table, peer: str, store_id: str) -> None:
    transaction.put(meta, _store_key(peer), store_id.encode())


def _store_key(peer: str) -> bytes:
    return b"store/" + peer.encode()


def write(transaction: WriteTransaction, meta: Table, identity: StoreIdentity) -> None:
    transaction.put(meta, _KEY, _to_json(identity))


def _check_expected(
    directory: Path, identity: StoreIdentity, member_id: str | None, cluster_id: str | None
) -> None:
    if cluster_id is not None and identity.cluster_id != cluster_id:
        raise StoreRefused(
            f"the store in {directory} belongs to the cluster {identity.cluster_id}, not to "
            f"{cluster_id}"
        )
    if member_id is not None and identity.member_id != member_id:
        raise StoreRefused(
            f"the store in {directory} belongs to the member {identity.member_id!r}, not to "
            f"{member_id!r}"
        )


def _no_store_message(directory: Path) -> str:
    if not directory.exists():
        state = f"the directory {directory} does not exist"
    elif any(directory.iterdir()):
        state = f"the directory {directory} does not contain a BBS store"
    else:
        state = f"the directory {directory} is empty"
    return (
        f"{state}. If this member had a store, check that its disk is mounted. If the store is "
        "lost, rejoin the cluster with `diegod bbs join ADDRESS --replace`. To add a new member, "
        "omit --replace. Use `diegod bbs init` only to create a new cluster"
    )


def _to_json(identity: StoreIdentity) -> bytes:
    return json.dumps(asdict(identity), sort_keys=True).encode()


def _from_json(payload: bytes) -> StoreIdentity:
    """Parse the record. Check the format first, because the other fields depend on it."""
    record: dict[str, Any] = json.loads(payload)
    if record.get("store_format") != STORE_FORMAT:
        raise StoreRefused(
            f"the store has format {record.get('store_format')}, but this version reads format "
            f"{STORE_FORMAT}: run the version of diegod that wrote it"
        )
    for name in ("voters", "learners"):
        record[name] = tuple(Voter(**member) for member in record.get(name, ()))
    given = [field.name for field in fields(StoreIdentity) if field.name in record]
    return StoreIdentity(**{name: record[name] for name in given})
