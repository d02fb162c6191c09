"""Restores a member's store from a backup, or recovers it after the cluster lost its quorum.

Both run offline and lock the data directory. Both build the new store under a temporary name and
flush it before renaming it, so a crash leaves the old state intact. `diegod.raftbbs.core.epochs`
defines what a new epoch means.
"""

import shutil
from collections.abc import Callable
from pathlib import Path

from diegod.config.schema import Settings
from diegod.models.cluster.epochs import EPOCH_MAX
from diegod.models.timestamps import NS_PER_S
from diegod.process import directory_lock
from diegod.process.encryption_keys import describe_missing_keys, load_configured_keyring
from diegod.process.statuses import FAILED, PERMANENT_FAILURE, StartError
from diegod.raftbbs.backup import file
from diegod.raftbbs.backup.catalog import find_on_node
from diegod.raftbbs.backup.check_store import check_in_subprocess
from diegod.raftbbs.backup.file import BackupRefused, Manifest
from diegod.raftbbs.backup.new_epoch import NewEpoch, begin_epoch, sole_voter
from diegod.raftbbs.core.stored_text import RECOVERED, RESTORED
from diegod.raftbbs.offline.bootstrap import voter
from diegod.raftbbs.raft.api import Fatal
from diegod.raftbbs.store import identity
from diegod.raftbbs.store.copies import open_copy
from diegod.raftbbs.store.envelope import EnvelopeError
from diegod.raftbbs.store.environment import (
    DATA_FILE,
    STORE_DIRECTORY,
    Environment,
    StoreFailed,
    StoreMissing,
)
from diegod.raftbbs.store.identity import StoreRefused
from diegod.raftbbs.store.key_registry import KeysRefused
from diegod.raftbbs.store.state import StateView
from diegod.raftbbs.store.tables import Tables
from diegod.security.at_rest import Keyring
from diegod.security.certificate import parse_authorities, share_a_key
from diegod.security.files import CA_CERTIFICATE
from diegod.world import Clock, Ids
from diegod.world.atomic_files import sync_directory

ASIDE_FOLDER = "store.new"
BEFORE_FOLDER = "store.before-epoch-{}"
#: An empty file. A second restore often follows before the new epoch has a backup.
_USED_EPOCH = "store.used-epoch-{}"
_REFUSALS = (
    BackupRefused,
    StoreRefused,
    StoreFailed,
    StoreMissing,
    EnvelopeError,
    Fatal,
    ValueError,
    KeysRefused,
    FileExistsError,
    FileNotFoundError,
)


def restore(
    settings: Settings,
    backup: Path,
    clock: Clock,
    ids: Ids,
    *,
    epoch: int = 0,
    new_cluster: bool = False,
) -> NewEpoch:
    """Restore a backup, with this node as the cluster's only member.

    Its data directory must not contain a store.
    """

    def prepare(data: Path, keyring: Keyring) -> Callable[[Environment], NewEpoch]:
        store, aside = data / STORE_DIRECTORY, data / ASIDE_FOLDER
        if store.exists() and any(store.iterdir()):
            raise StartError(
                f"a store already exists in {store}. A restore never overwrites a store: "
                "move that directory away first.",
                PERMANENT_FAILURE,
            )
        manifest = file.extract(backup, aside)
        _require_cluster(manifest.cluster_name, settings, str(backup))
        if missing := describe_missing_keys(manifest.key_names, settings.bbs.encryption.keys):
            raise StartError(f"{backup} cannot be restored: {missing}", PERMANENT_FAILURE)
        _require_intact(aside, manifest, settings)
        _require_same_ca(aside, keyring, settings)
        opened = epoch or _next_epoch(manifest, data, settings)
        cluster_id = ids.new_id() if new_cluster else ""
        return lambda copy: _begin(
            copy, settings, ids, clock, RESTORED, opened, cluster_id, finish_log=False
        )

    return _install_new_epoch(settings, prepare)


def recover(
    settings: Settings,
    clock: Clock,
    ids: Ids,
    *,
    epoch: int = 0,
    amend: Callable[[Environment], None] = lambda store: None,
) -> NewEpoch:
    """Make this stopped member the only one of its cluster, and retain a copy of its old store.

    `amend` can change the new store before it replaces the old one.
    """

    def prepare(data: Path, keyring: Keyring) -> Callable[[Environment], NewEpoch]:
        store, aside = data / STORE_DIRECTORY, data / ASIDE_FOLDER
        _undo_partial_recovery(data)
        before = _copy_checked(store, aside, settings, keyring)
        opened = epoch or before + 1

        def begin(copy: Environment) -> NewEpoch:
            begun = _begin(copy, settings, ids, clock, RECOVERED, opened, "", finish_log=True)
            amend(copy)
            return begun

        return begin

    return _install_new_epoch(settings, prepare)


def _install_new_epoch(
    settings: Settings,
    prepare: Callable[[Path, Keyring], Callable[[Environment], NewEpoch]],
) -> NewEpoch:
    """Start a new epoch in a temporary copy, and then make that copy the store.

    The data directory is locked meanwhile.
    """
    keyring = load_configured_keyring(settings)
    held = directory_lock.hold(Path(settings.node.data_dir))
    aside = held.path / ASIDE_FOLDER
    try:
        shutil.rmtree(aside, ignore_errors=True)
        aside.mkdir(mode=0o700)
        begin = prepare(held.path, keyring)
        with open_copy(aside, keyring, to_write=True) as copy:
            reborn = begin(copy)
        _put_in_place(held.path, reborn)
        return reborn
    except _REFUSALS as error:
        raise StartError(str(error), FAILED) from None
    finally:
        shutil.rmtree(aside, ignore_errors=True)
        held.release()


def _begin(
    copy: Environment,
    settings: Settings,
    ids: Ids,
    clock: Clock,
    cause: str,
    epoch: int,
    cluster_id: str,
    *,
    finish_log: bool,
) -> NewEpoch:
    before = identity.read(copy)
    if not before.epoch < epoch <= EPOCH_MAX:
        raise StartError(
            f"--epoch {epoch}: the epoch must be greater than the store's epoch, {before.epoch}, "
            f"and at most {EPOCH_MAX}"
        )
    store_identity = sole_voter(before, voter(settings), ids.new_id(), epoch, cluster_id)
    return begin_epoch(
        copy, store_identity, cause, int(clock.wall() * NS_PER_S), finish_log=finish_log
    )


def _put_in_place(data: Path, reborn: NewEpoch) -> None:
    store, aside = data / STORE_DIRECTORY, data / ASIDE_FOLDER
    sync_directory(aside)
    if store.exists() and any(store.iterdir()):
        store.rename(data / BEFORE_FOLDER.format(reborn.identity.epoch))
    (data / _USED_EPOCH.format(reborn.identity.epoch)).touch()
    aside.rename(store)  # this also replaces an empty directory
    sync_directory(data)


def _undo_partial_recovery(data: Path) -> None:
    """Move the old store back if a recovery crashed between its two renames."""
    store = data / STORE_DIRECTORY
    if store.exists():
        return
    before = sorted(data.glob(BEFORE_FOLDER.format("*")), key=_epoch_of_directory)
    if before:
        before[-1].rename(store)


def _epoch_of_directory(path: Path) -> int:
    digits = path.name.rpartition("-")[2]
    return int(digits) if digits.isdecimal() else 0


def _copy_checked(store: Path, aside: Path, settings: Settings, keyring: Keyring) -> int:
    """Verify that a store is intact and belongs to this member, copy it, and return its epoch."""
    if not (store / DATA_FILE).exists():
        raise StartError(
            f"no store found in {store}: run the recovery on a member that has its store",
            PERMANENT_FAILURE,
        )
    _require_intact(store, None, settings)
    environment, store_identity = identity.load(store, member_id=settings.node.id, keyring=keyring)
    try:
        _require_cluster(store_identity.cluster_name, settings, f"the store in {store}")
        environment.copy(aside)
    finally:
        environment.close()
    return store_identity.epoch


def _require_cluster(name: str, settings: Settings, what: str) -> None:
    if name != settings.cluster.name:
        raise StartError(
            f'{what} belongs to cluster "{name}", but this node belongs to '
            f'"{settings.cluster.name}"',
            PERMANENT_FAILURE,
        )


def _require_same_ca(store: Path, keyring: Keyring, settings: Settings) -> None:
    """Reject a backup that has a different CA.

    Otherwise the cluster would start, but reject its users and every machine that joins.
    """
    with open_copy(store, keyring, to_write=True) as copy:
        tables = Tables.open(copy)
        with copy.begin_read() as transaction:
            stored = StateView(tables, transaction).authority()
    path = Path(settings.tls.dir) / CA_CERTIFICATE
    if stored is None or not path.exists():
        return
    restored = parse_authorities(stored.certificate + stored.former_certificate, "the backup's CA")
    if not share_a_key(restored, parse_authorities(path.read_bytes(), str(path))):
        raise StartError(
            f"the backup has a different CA than this node ({path}). To rebuild the cluster here, "
            "move this node's settings and data directories away, and run: diegod init --restore "
            "FILE --key-file KEY --host ADDRESS",
            PERMANENT_FAILURE,
        )


def _require_intact(store: Path, manifest: Manifest | None, settings: Settings) -> None:
    problems = check_in_subprocess(store, manifest, settings.bbs.encryption.keys).problems
    if problems:
        more = f" (and {len(problems) - 1} more)" if len(problems) > 1 else ""
        raise StartError(f"the store failed verification: {problems[0]}{more}")


def _next_epoch(manifest: Manifest, data: Path, settings: Settings) -> int:
    """Return an epoch above all known ones, because a backup may be restored more than once."""
    epochs = [manifest.epoch, *(each.manifest.epoch for each in find_on_node(settings))]
    for pattern in (BEFORE_FOLDER, _USED_EPOCH):
        epochs += map(_epoch_of_directory, data.glob(pattern.format("*")))
    return max(epochs) + 1
