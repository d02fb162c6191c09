"""Creates a consistent copy of a store, with its manifest, while writes continue."""

import shutil
from collections.abc import Callable
from pathlib import Path

import diegod
from diegod.models.cluster.oldest_release import OLDEST_FORMAT
from diegod.raftbbs.backup.file import BackupRefused, Manifest, data_digest
from diegod.raftbbs.raft.journal import LOG_TABLE, HardState, read_hard_state, read_term
from diegod.raftbbs.store import identity
from diegod.raftbbs.store.copies import open_copy, open_copy_like
from diegod.raftbbs.store.counters import read_counters, write_counters
from diegod.raftbbs.store.environment import DATA_FILE, Environment
from diegod.raftbbs.store.identity import META_TABLE
from diegod.raftbbs.store.key_registry import read_registry
from diegod.raftbbs.store.state import StateView
from diegod.raftbbs.store.tables import Tables

#: The disk space that must remain free after a copy, because writes continue meanwhile.
_SPARE_BYTES = 64 << 20


def take(
    environment: Environment, folder: Path, now_s: float, *, with_history: bool = True
) -> Manifest:
    """Copy the committed state to a separate directory, and return its manifest."""
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(mode=0o700)
    environment.copy(folder)
    if not with_history:
        _drop_history(environment, folder)
    with open_copy(
        folder,
        environment.keyring,
        durable=environment.durable,
        map_size=environment.map_size,
    ) as copy:
        described = _described(copy)
    size, digest = data_digest(folder / DATA_FILE)
    return described(now_s, size, digest)


def _drop_history(environment: Environment, folder: Path) -> None:
    """Remove the change history from a copy. It is most of an old store, and no restore uses it."""
    smaller = folder / "smaller"
    smaller.mkdir(mode=0o700)
    with open_copy_like(folder, environment) as copy:
        tables = Tables.open(copy)
        with copy.begin_write() as transaction:
            counters = read_counters(tables, transaction)
            if counters.cluster_format < OLDEST_FORMAT:  # its own release must still read it
                return
            transaction.clear(tables.changes)
            counters.changes, counters.compacted = 0, counters.revision
            write_counters(tables, transaction, counters)
        copy.copy(smaller)
    (smaller / DATA_FILE).replace(folder / DATA_FILE)


def require_disk_space(environment: Environment, folder: Path) -> None:
    """Raise if a copy would not fit on the disk, because a full disk stops the member."""
    needed, free = environment.needed_bytes(), shutil.disk_usage(folder).free
    if free < needed + needed // 10 + _SPARE_BYTES:
        raise BackupRefused(
            f"not enough disk space in {folder} for a copy of {needed >> 20} MB: "
            f"{free >> 20} MB are free"
        )


def counts_of(environment: Environment) -> dict[str, int]:
    """Return the number of values in each table."""
    with environment.begin_read() as transaction:
        return {table.name: transaction.count(table) for table in environment.tables}


def _described(copy: Environment) -> Callable[[float, int, str], Manifest]:
    """Build the manifest, except for the fields that are known only after the copy is closed."""
    store_identity = identity.read(copy)
    tables, meta, log = Tables.open(copy), copy.table(META_TABLE), copy.table(LOG_TABLE)
    key_names, counts = read_registry(copy).named(), counts_of(copy)
    with copy.begin_read() as transaction:
        counters = StateView(tables, transaction).counters()
        state = read_hard_state(transaction, meta)
        term = read_term(transaction, log, state.applied_index) if state is not None else 0
    return lambda now_s, size, digest: Manifest(
        cluster_id=store_identity.cluster_id,
        cluster_name=store_identity.cluster_name,
        member_id=store_identity.member_id,
        epoch=store_identity.epoch,
        revision=counters.revision,
        applied_index=(state or HardState()).applied_index,
        applied_term=term,
        replicated_time_ns=counters.at_ns,
        taken_at_s=now_s,
        store_format=store_identity.store_format,
        state_hash=counters.state_hash.hex(),
        counts=counts,
        key_names=key_names,
        version=diegod.__version__,
        size=size,
        digest=digest,
    )
