"""Migrates the stores of a stopped dev cluster whose members are all on this machine.

Members that migrated their own stores could get different rows, because each may have applied
another part of the log. So the store with the most recent log is migrated, and replaces the others.
That log has every committed entry. An interrupted migration can be repeated.
"""

import os
import shutil
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path

from diegod.models.cluster.oldest_release import OLDEST_FORMAT
from diegod.process import directory_lock
from diegod.process.statuses import PERMANENT_FAILURE, StartError
from diegod.raftbbs.backup.local import save_before_upgrade
from diegod.raftbbs.raft.api import Fatal
from diegod.raftbbs.raft.journal import LOG_TABLE, last_index, read_term
from diegod.raftbbs.raft.snapshot import INCOMING_DIRECTORY
from diegod.raftbbs.store import identity
from diegod.raftbbs.store.copies import open_copy_like
from diegod.raftbbs.store.counters import read_counters
from diegod.raftbbs.store.environment import DATA_FILE, STORE_DIRECTORY, Environment, StoreFailed
from diegod.raftbbs.store.identity import META_TABLE, StoreRefused
from diegod.raftbbs.store.migration import migrate
from diegod.raftbbs.store.tables import Tables
from diegod.world import Clock


def migrate_together(data_directories: Sequence[Path], clock: Clock) -> None:
    """Do nothing unless a store has an earlier format. Raises StartError."""
    try:
        with ExitStack() as stack:
            stores = [_open(each, stack) for each in data_directories]
            if min(map(_cluster_format, stores)) >= OLDEST_FORMAT:
                return
            newest = max(stores, key=lambda each: (_log_end(each), _cluster_format(each)))
            save_before_upgrade(newest, clock.wall(), {})
            tables = Tables.open(newest)
            with newest.begin_write() as transaction:
                migrate(tables, transaction)
            for store in stores:
                if store is not newest:
                    _replace(store, newest)
    except (StoreRefused, StoreFailed, Fatal) as error:
        raise StartError(str(error), PERMANENT_FAILURE) from None


def _open(data_directory: Path, stack: ExitStack) -> Environment:
    stack.callback(directory_lock.hold(data_directory).release)
    store, _ = identity.load(data_directory / STORE_DIRECTORY)
    stack.callback(store.close)
    return store


def _cluster_format(store: Environment) -> int:
    tables = Tables.open(store)
    with store.begin_read() as transaction:
        return read_counters(tables, transaction).cluster_format


def _log_end(store: Environment) -> tuple[int, int]:
    """Return the term and the index of the last entry, by which Raft compares logs."""
    log = store.table(LOG_TABLE)
    with store.begin_read() as transaction:
        index = last_index(transaction, log)
        return (read_term(transaction, log, index) if index else 0), index


def _replace(store: Environment, source: Environment) -> None:
    """Give a member the source's state and log. The member retains its identity."""
    own, aside = identity.read(store), store.path / INCOMING_DIRECTORY
    shutil.rmtree(aside, ignore_errors=True)
    aside.mkdir(mode=0o700)
    source.copy(aside)
    with open_copy_like(aside, store) as copy:
        meta = copy.table(META_TABLE)
        with copy.begin_write() as transaction:
            identity.write(transaction, meta, own)
    os.replace(aside / DATA_FILE, store.path / DATA_FILE)
