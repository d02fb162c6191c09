"""Describes the state of off-site backups, for `status` and for alarms."""

from collections.abc import Iterator, Sequence
from itertools import islice

from diegod.internal.v1.command_pb2 import StoredBackups
from diegod.models.backups.destinations import CLUSTER_REPOSITORY, without_password
from diegod.models.backups.recovery_file import fingerprints_of, key_fingerprint
from diegod.models.backups.repositories import DAMAGE_REPORTED_S
from diegod.models.backups.schedule import is_overdue
from diegod.models.settings.keys import PATH_LOCATIONS
from diegod.models.timestamps import NS_PER_S, seconds
from diegod.raftbbs.api.resources.volume_coverage import backup_problems, coverage, unrestorable
from diegod.raftbbs.core.cluster.backups import backup_policy, stored_backups
from diegod.raftbbs.store.state import StateView
from diegod.v1.backup_pb2 import BackupOverview, RecoveryData, RepositoryState, StoreKey
from diegod.v1.cluster_pb2 import Alarm
from diegod.v1.record_pb2 import Setting

NOT_COVERED_MAX = 100
_BACK_UP = "diegod backup now"
#: Unlike the kind `backup`, this one can make the cluster unhealthy.
_DAMAGED = "backup_damaged"


def backup_overview(state: StateView) -> BackupOverview:
    stored, policy = stored_backups(state), backup_policy(state)
    if not stored.destination.address:
        return BackupOverview()
    return BackupOverview(
        repository=without_password(stored.destination.address),
        is_scheduled=stored.is_scheduled,
        every_h=policy.every_h,
        keep=policy.keep,
        keep_weekly=policy.keep_weekly,
        state=stored.state,
        repositories=stored.repositories,
        not_covered=islice(_not_covered(state, stored), NOT_COVERED_MAX),
    )


def backup_alarm(about: str, what: str, command: str = "") -> Alarm:
    return Alarm(kind="backup", about=about, what=what, command=command, is_warning=True)


def result_alarms(stored: StoredBackups, every_s: float, now: float) -> Iterator[Alarm]:
    state = stored.state
    if state.failure:
        yield backup_alarm("off-site backup", f"the off-site backup failed {state.failure}")
    elif is_overdue(state, every_s, now):
        yield backup_alarm("off-site backup", "the off-site backup is overdue", _BACK_UP)
    if state.not_covered:
        what = f"the newest backup lacks {len(state.not_covered)} of the images"
        yield backup_alarm("image backup", what, _BACK_UP)
    if state.rehearsal_failure:
        what = f"diegod backup verify failed {state.rehearsal_failure}"
        yield Alarm(kind=_DAMAGED, about="rehearsal", what=what, command=_BACK_UP)
    elif state.backup_id in state.repository.damaged_ids:
        what = "the newest backup of the cluster state cannot be restored"
        yield Alarm(kind=_DAMAGED, about="cluster backup", what=what, command=_BACK_UP)
    for repository in (state.repository, *stored.repositories):
        yield from _damage_alarms(repository, now)


def _damage_alarms(state: RepositoryState, now: float) -> Iterator[Alarm]:
    name = f"domain-{state.domain}" if state.domain else CLUSTER_REPOSITORY
    alarm = Alarm(kind=_DAMAGED, about=f"repository {name}")
    if state.corrupt_packs:
        pack, count = state.corrupt_packs[0], len(state.corrupt_packs)
        alarm.what = f"the backup repository {name} has corrupt files ({count})"
        alarm.fix = f"install restic 0.17 or newer, or delete {name}/data/{pack[:2]}/{pack} there"
        alarm.command = _BACK_UP
    elif state.HasField("damaged_at") and (
        state.damaged_ids or now - seconds(state.damaged_at) < DAMAGE_REPORTED_S
    ):
        found_at = f"{state.damaged_at.ToDatetime():%Y-%m-%d %H:%M} UTC"
        affected = f" ({len(state.damaged_ids)} affected)" if state.damaged_ids else ""
        alarm.what = f"the repository {name} had damaged backups on {found_at}{affected}"
        alarm.fix, alarm.is_warning = "check the disks of the storage server", True
    else:
        return
    yield alarm


def volume_backup_alarms(state: StateView, now: float) -> Iterator[Alarm]:
    if damaged := _first_of([*unrestorable(state)]):
        yield Alarm(kind=_DAMAGED, about="volume backup", what=damaged, command=_BACK_UP)
    if problem := _first_of([*backup_problems(state, now)]):
        yield backup_alarm("volume backup", problem)


def _first_of(lines: Sequence[str]) -> str:
    more = f" (and {len(lines) - 1} more: diegod backup status)" if lines[1:] else ""
    return "".join(lines[:1]) + more


def recovery_file_alarms(stored: StoredBackups, own_keys: Sequence[StoreKey]) -> Iterator[Alarm]:
    saved = stored.saved_fingerprints
    unsaved = [key.name for key in (*own_keys, *stored.keys) if key_fingerprint(key) not in saved]
    if not saved:
        what = "no recovery file was written, so the backups cannot be restored"
    elif unsaved:
        what = f'the recovery file is outdated: it lacks the encryption key "{unsaved[0]}"'
    elif fingerprints_of(RecoveryData(destination=stored.destination))[0] not in saved:
        what = "the recovery file is outdated: the repository or its credentials have changed"
    else:
        return
    yield backup_alarm("recovery file", what, "diegod backup recovery-file new.recovery")


def _not_covered(state: StateView, stored: StoredBackups) -> Iterator[str]:
    if stored.state.is_on_member_disk:
        yield "the loss of the leader's disk: the repository is on the same disk as the store"
    if state.authority() is None:
        yield "the CA key: the cluster does not store it. Retain its directory for --ca-dir"
    yield from stored.state.not_covered
    yield from coverage(state, state.counters().at_ns / NS_PER_S)
    for row in state.scan(Setting, f"{PATH_LOCATIONS}/"):
        yield f"host paths of domain {row.domain} on {row.cell_id}: only volumes are backed up"
