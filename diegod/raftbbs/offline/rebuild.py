"""Turns a backup into the store of a cluster that has lost all its machines. Blocking.

`diegod init --restore` and the rehearsal of `diegod backup verify` both use it.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from diegod.internal.v1.command_pb2 import StoredAuthority, StoredBackups, StoredSecret
from diegod.models.backups.recovery_file import fingerprints_of
from diegod.models.network.host_port import join_host_port, split_host_port
from diegod.models.settings.keys import PUBLIC_ADDRESS
from diegod.models.timestamps import NS_PER_S, stamp
from diegod.process.encryption_keys import KeyFiles, keyring_from
from diegod.raftbbs.backup import file
from diegod.raftbbs.backup.check_store import check_in_subprocess
from diegod.raftbbs.backup.file import BackupRefused, Manifest
from diegod.raftbbs.backup.new_epoch import NewEpoch, begin_epoch, sole_voter
from diegod.raftbbs.core.cluster.backups import stored_backups
from diegod.raftbbs.core.resources.settings import named_values
from diegod.raftbbs.core.stored_text import RESTORED
from diegod.raftbbs.offline.drill import make_drill
from diegod.raftbbs.offline.lost_machines import LostMachine, remove_machines
from diegod.raftbbs.store import identity
from diegod.raftbbs.store.copies import open_copy
from diegod.raftbbs.store.counters import write_counters
from diegod.raftbbs.store.identity import StoreIdentity, Voter
from diegod.raftbbs.store.members import effective
from diegod.raftbbs.store.state import HISTORY_CHANGES, StateView, StateWriter
from diegod.raftbbs.store.tables import Tables
from diegod.v1.backup_pb2 import BackupState, RecoveryData
from diegod.v1.imported_image_pb2 import ImportedImage
from diegod.v1.record_pb2 import DesiredLrp, Setting, TaskSchedule, Volume
from diegod.v1.user_pb2 import User
from diegod.world import Ids

#: Certificates are dated in whole seconds, and the new ones must be later than the revocation.
_REVOKED_AGO_NS = 2 * NS_PER_S
_COUNTED = {
    "LRP": DesiredLrp,
    "schedule": TaskSchedule,
    "secret": StoredSecret,
    "user": User,
    "image": ImportedImage,
    "volume": Volume,
}


@dataclass(frozen=True)
class RebuildSource:
    backup: Path
    key_files: KeyFiles
    active_key: str
    last_epoch: int = 0  # the highest epoch that the cluster is known to have used
    recovery: RecoveryData | None = None
    backup_id: str = ""
    is_drill: bool = False


@dataclass(frozen=True)
class StoreContents:
    counts: Mapping[str, int]
    authority: StoredAuthority | None
    admins: Sequence[str]
    has_repository: bool
    uses_acme: bool

    def __str__(self) -> str:
        return ", ".join(f"{n} {noun}{'' if n == 1 else 's'}" for noun, n in self.counts.items())


@dataclass(frozen=True)
class RebuiltStore:
    manifest: Manifest
    epoch: NewEpoch
    lost_machines: Sequence[LostMachine]
    contents: StoreContents
    old_addresses: Sequence[str]  # the API addresses of the former members


def rebuild_store(
    source: RebuildSource, directory: Path, member: Voter, ids: Ids, now_s: float
) -> RebuiltStore:
    """Create the store in a new directory. Its new cluster id excludes the old members."""
    directory.mkdir(mode=0o700)
    manifest = file.extract(source.backup, directory)
    _require_intact(directory, manifest, source.key_files)
    now_ns, number = int(now_s * NS_PER_S), max(manifest.epoch, source.last_epoch) + 1
    keyring = keyring_from(source.key_files, source.active_key)
    with open_copy(directory, keyring, to_write=True) as copy:
        before, tables = identity.read(copy), Tables.open(copy)
        with copy.begin_write() as transaction:
            state = StateWriter(tables, transaction, HISTORY_CHANGES)
            members = [each.id for each in before.voters]
            old_addresses = _member_addresses(state, before)
            lost = remove_machines(state, members, f"bbs/{member.id}", now_ns - _REVOKED_AGO_NS)
            if source.recovery is not None:
                record = _backups_record(state, source.recovery, source.backup_id, manifest)
                state.write_records([record], state.now.revision)
            if source.is_drill:
                make_drill(state, f"bbs/{member.id}")
            write_counters(tables, transaction, state.now)
            contents = _contents(state)
        after = sole_voter(before, member, ids.new_id(), number, cluster_id=ids.new_id())
        epoch = begin_epoch(copy, after, RESTORED, now_ns, finish_log=False, machines_lost=True)
    _require_intact(directory, None, source.key_files)
    return RebuiltStore(manifest, epoch, lost, contents, old_addresses)


def _member_addresses(state: StateView, store: StoreIdentity) -> list[str]:
    """Include the public addresses, because the new machine can be outside the old network."""
    public, found = named_values(state, PUBLIC_ADDRESS), set[str]()
    for each in effective(store, state.members()).members:
        host, port = split_host_port(each.address)
        found |= {each.address, join_host_port(public.get(each.member_id, host), port)}
    return sorted(found)


def _backups_record(
    state: StateView, recovery: RecoveryData, backup_id: str, manifest: Manifest
) -> StoredBackups:
    """Update the backup record from the recovery file.

    The recovery file has just worked, and its address and credentials may be newer.
    """
    stored = stored_backups(state)
    stored.destination.CopyFrom(recovery.destination)
    stored.keys.extend([each for each in recovery.keys if each not in stored.keys])
    stored.saved_fingerprints[:] = fingerprints_of(recovery)
    taken_at = stamp(int(manifest.taken_at_s * NS_PER_S))
    stored.state.CopyFrom(BackupState(verified_backup_at=taken_at, backup_id=backup_id))
    return stored


def _contents(state: StateView) -> StoreContents:
    return StoreContents(
        counts={noun: _count(state, kind) for noun, kind in _COUNTED.items()},
        authority=state.authority(),
        admins=[each.name for each in state.users() if each.role == User.ADMIN],
        has_repository=bool(stored_backups(state).destination.address),
        uses_acme=any(True for _ in state.scan(Setting, "router.acme.")),
    )


def _count(state: StateView, kind: type[Any]) -> int:
    return sum(1 for _ in state.tables.of_any_kind(kind).scan(state.transaction))


def _require_intact(directory: Path, manifest: Manifest | None, key_files: KeyFiles) -> None:
    if problems := check_in_subprocess(directory, manifest, key_files).problems:
        raise BackupRefused(f"the store failed verification: {problems[0]}")
