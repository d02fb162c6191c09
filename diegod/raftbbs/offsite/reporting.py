"""Describes the state of off-site backups, for `status` and for alarms."""

from collections.abc import Iterator, Sequence
from itertools import islice

from diegod.internal.v1.command_pb2 import StoredBackups
from diegod.models.backups.destinations import without_password
from diegod.models.backups.recovery_file import fingerprints_of, key_fingerprint
from diegod.models.backups.schedule import is_overdue
from diegod.models.settings.keys import PATH_LOCATIONS
from diegod.models.timestamps import NS_PER_S
from diegod.raftbbs.api.resources.volume_coverage import backup_problems, coverage
from diegod.raftbbs.core.cluster.backups import backup_policy, stored_backups
from diegod.raftbbs.store.state import StateView
from diegod.v1.backup_pb2 import BackupOverview, RecoveryData, StoreKey
from diegod.v1.cluster_pb2 import Alarm
from diegod.v1.record_pb2 import Setting

NOT_COVERED_MAX = 100
_BACK_UP = "diegod backup now"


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
        yield backup_alarm("rehearsal", f"diegod backup verify failed {state.rehearsal_failure}")


def volume_backup_alarms(state: StateView, now: float) -> Iterator[Alarm]:
    if problems := [*backup_problems(state, now)]:
        more = f" (and {len(problems) - 1} more: diegod backup status)" if problems[1:] else ""
        yield backup_alarm("volume backup", problems[0] + more)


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
