"""Creates, verifies and installs snapshots: file copies of a member's full state.

A member needs a snapshot when it joins, or when the other members' logs start after its last entry.
PySyncObj's own snapshots are not used, because it advances commit indexes wrongly (F1),
acknowledges snapshots that did not load (F6), clears the log after a crash (F13), floods the peer
(F14), has no digest (F16), and forks.

A snapshot is a copy of the sender's LMDB environment. The state tables, the term history and the
last applied entry belong to the cluster, and the receiver adopts them. The `meta` table (store
identity, term, vote, peers' stores) belongs to one member, so the receiver replaces it with its
own. The receiver opens an encrypted snapshot with its own keys. After it restarts, it re-encrypts
the values that are not under its active key.

    create    on the sender: makes a consistent copy, and finds its digest and last entry
    prepare   on the receiver, in the background: verifies the copy and removes the sender's data
    install   in a step of the receiver: writes its own `meta`, then one rename makes the copy the
              store. The old store is intact before the rename, and the new one after it.

`snapshot_upload` serves snapshots, and `snapshot_download` fetches them.
"""

import hashlib
import os
import shutil
from collections.abc import Callable
from concurrent.futures import Future
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Protocol, TypeVar

from diegod.raftbbs import failpoints
from diegod.raftbbs.raft.api import Diverged, Fatal
from diegod.raftbbs.raft.journal import (
    FIRST_INDEX,
    LOG_TABLE,
    HardState,
    keep_only,
    read_hard_state,
    read_term,
    write_hard_state,
)
from diegod.raftbbs.raft.term_history import TERMS_KEY, decode_history, encode_history, may_contain
from diegod.raftbbs.store import identity
from diegod.raftbbs.store.copies import open_copy_like
from diegod.raftbbs.store.environment import DATA_FILE, Environment, StoreFailed, StoreMissing
from diegod.raftbbs.store.identity import META_TABLE, StoreRefused
from diegod.raftbbs.store.key_registry import KeysRefused
from diegod.world.atomic_files import sync_directory, sync_file

OUTGOING_DIRECTORY = "outgoing"
INCOMING_DIRECTORY = "incoming"
"""A subdirectory of the store, because a rename works only within one file system."""

DIGEST_BYTES = 32

T = TypeVar("T")


class SnapshotRejected(Exception):  # noqa: N818 - rejected input, not a local error
    """A snapshot that must not be installed. The message gives the reason."""


@dataclass(frozen=True, slots=True)
class StoreSnapshot:
    """A snapshot's metadata: its last applied entry, and the size and digest of its file."""

    index: int
    term: int
    size: int
    digest: bytes


class Background(Protocol):
    """An executor for slow jobs, which run concurrently with the steps."""

    def __call__(self, work: Callable[[], T], /) -> "Future[T]": ...


def inline(work: Callable[[], T]) -> "Future[T]":
    """Run the job synchronously. This is the `Background` for simulations."""
    future: Future[T] = Future()
    try:
        future.set_result(work())
    except Exception as error:
        future.set_exception(error)
    return future


def create(environment: Environment, directory: Path) -> StoreSnapshot:
    """Copy the committed store into an emptied directory. Writes may continue concurrently."""
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir(mode=0o700)
    environment.copy(directory)
    failpoints.passes("mid_snapshot_copy")
    index, term = _read_last_applied(directory, environment)
    data = directory / DATA_FILE
    return StoreSnapshot(index, term, data.stat().st_size, digest_of(data))


def prepare(environment: Environment, offered: StoreSnapshot, directory: Path) -> None:
    """Verify a downloaded snapshot, and remove the sender's metadata and extra log entries."""
    data = directory / DATA_FILE
    if data.stat().st_size != offered.size or digest_of(data) != offered.digest:
        raise SnapshotRejected("the received data does not match the offered digest")
    if (ends := _read_last_applied(directory, environment)) != (offered.index, offered.term):
        raise SnapshotRejected(f"it ends with entry {ends}, not {(offered.index, offered.term)}")
    if environment.durable:
        sync_file(data)
    with open_copy_like(directory, environment) as staged:
        meta, log = staged.table(META_TABLE), staged.table(LOG_TABLE)
        with staged.begin_write() as transaction:
            keep_only(transaction, log, offered.index)
            terms = decode_history(transaction.get(meta, TERMS_KEY), offered.index, offered.term)
            transaction.clear(meta)
            transaction.put(meta, TERMS_KEY, encode_history(terms))


def install(
    environment: Environment, state: HardState, offered: StoreSnapshot, directory: Path
) -> None:
    """Replace this member's store with a prepared snapshot, retaining its own term and vote.

    Afterwards, `environment` refers to the old file and must not be written to. Raise Diverged if
    the snapshot lacks an entry that this member has committed.
    """
    meta, index = environment.table(META_TABLE), state.commit_index
    with environment.begin_read() as own:
        rows = dict(own.scan(meta))
        term = read_term(own, environment.table(LOG_TABLE), index)
    own_terms = decode_history(rows.pop(TERMS_KEY, None), index, term)
    state = replace(state, commit_index=offered.index, applied_index=offered.index)
    with open_copy_like(directory, environment) as staged:
        staged.before_commit = environment.before_commit
        staged_meta = staged.table(META_TABLE)
        with staged.begin_write() as transaction:
            stored = transaction.get(staged_meta, TERMS_KEY)
            terms = decode_history(stored, offered.index, offered.term)
            if index > FIRST_INDEX and not may_contain(terms, own_terms, index, term):
                raise Diverged(index)
            for key, value in rows.items():
                transaction.put(staged_meta, key, value)
            write_hard_state(transaction, staged_meta, state)
    failpoints.passes("mid_install")
    os.replace(directory / DATA_FILE, environment.path / DATA_FILE)
    failpoints.passes("after_rename")
    if environment.durable:
        sync_directory(directory)
        sync_directory(environment.path)


def digest_of(path: Path) -> bytes:
    """Return the BLAKE2b digest of a file, which identifies a snapshot."""
    with path.open("rb") as file:
        return hashlib.file_digest(file, lambda: hashlib.blake2b(digest_size=DIGEST_BYTES)).digest()


def _read_last_applied(directory: Path, environment: Environment) -> tuple[int, int]:
    """Return the index and term of a snapshot's last applied entry.

    Raise `SnapshotRejected` if it is unreadable or belongs to another cluster.
    """
    try:
        with open_copy_like(directory, environment) as copy:
            store_identity, ours = identity.read(copy), identity.read(environment)
            if store_identity.cluster_id != ours.cluster_id:
                raise SnapshotRejected(f"it belongs to the cluster {store_identity.cluster_id!r}")
            meta, log = copy.table(META_TABLE), copy.table(LOG_TABLE)
            with copy.begin_read() as transaction:
                state = read_hard_state(transaction, meta) or HardState()
                return state.applied_index, read_term(transaction, log, state.applied_index)
    except (StoreRefused, StoreMissing, StoreFailed, Fatal, KeysRefused, ValueError) as error:
        raise SnapshotRejected(f"it cannot be read: {error}") from error
