"""Describes the state of off-site backups, for `status` and for alarms."""

from collections.abc import Iterator, Sequence
from itertools import islice

from diegod.internal.v1.command_pb2 import StoredBackups
from diegod.models.backups.destinations import CLUSTER_REPOSITORY, without_password
from diegod.models.backups.recovery_file import fingerprints_of, key_fingerprint
from diegod.models.backups.repositories import DAMAGE_REPORTED_S
from diegod.models.backups.schedule import ATTEMPT_S, has_lapsed, is_overdue
from diegod.models.backups.volumes import destination_id
from diegod.models.settings.keys import PATH_LOCATIONS
from diegod.models.timestamps import NS_PER_S, seconds
from diegod.raftbbs.api.resources.volume_coverage import (
    backup_problems,
    cell_problem,
    coverage,
    unrestorable,
)
from diegod.raftbbs.core.cluster.backups import backup_policy, stored_backups
from diegod.raftbbs.store.state import StateView
from diegod.v1.backup_pb2 import BackupOverview, RecoveryData, RepositoryState, StoreKey
from diegod.v1.cluster_pb2 import Alarm
from diegod.v1.record_pb2 import Setting, Volume
from diegod.world import Clock

NOT_COVERED_MAX = 100
_BACK_UP = "diegod backup now"
_DAMAGED = "backup_damaged"
_REPOSITORY = f"repository/{CLUSTER_REPOSITORY}"
#: A lost repository affects all volumes.
_VOLUMES_MAX = 5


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
    alarm = Alarm(kind="backup", about=about, what=what, command=command, subject=_REPOSITORY)
    alarm.is_warning = True
    return alarm


class ResultAlarms:
    """The leader's alarms about the results of the backups.

    A backup that has not succeeded for two intervals is a problem as soon as an attempt fails, or
    when it has had the time for one. Until then, its machine can just have been off.
    """

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        #: When this leader first saw each backup overdue, in monotonic time.
        self._overdue_since: dict[str, float] = {}

    def forget(self) -> None:
        self._overdue_since = {}

    def find(self, state: StateView) -> list[Alarm]:
        stored, every_s = stored_backups(state), backup_policy(state).every_s
        now, monotonic = self._clock.wall(), self._clock.monotonic()
        earlier, self._overdue_since = self._overdue_since, {}

        def judge(key: str, alarm: Alarm, succeeded_at: float, failed_at: float) -> None:
            if is_overdue(succeeded_at, every_s, now):
                self._overdue_since[key] = earlier.get(key, monotonic)
            has_waited = monotonic - self._overdue_since.get(key, monotonic) > ATTEMPT_S
            alarm.is_warning = not (has_waited or has_lapsed(succeeded_at, every_s, failed_at))
            alarm.since.FromSeconds(int(min(now, failed_at or now, succeeded_at + every_s)))

        found, of_volumes = [], []
        result, set_up_at = stored.state, stored.set_up_at_ns / NS_PER_S
        succeeded_at = seconds(result.verified_backup_at) or set_up_at
        if result.failure or is_overdue(succeeded_at, every_s, now):
            what = f"failed {result.failure}" if result.failure else "is overdue"
            alarm = backup_alarm("off-site backup", f"the off-site backup {what}", _BACK_UP)
            alarm.fix = result.failure and "remove the cause"
            judge("", alarm, succeeded_at, seconds(result.attempted_at) if result.failure else 0)
            found.append(alarm)
        for volume, folder, text in backup_problems(state, now):
            alarm, backup = _volume_alarm("backup", volume, text, is_warning=True), folder.backup
            succeeded_at = max(set_up_at, seconds(folder.since))
            if backup.destination_id == destination_id(stored.destination):
                succeeded_at = seconds(backup.taken_at)
            # A missing cell has its own problem, and gets an attempt when it returns.
            if not (volume.disposable or cell_problem(state.cell(folder.cell_id))):
                failed_at = seconds(backup.attempted_at) if backup.problem else 0
                judge(f"{volume.name}/{folder.index}", alarm, succeeded_at, failed_at)
            of_volumes.append(alarm)
        damaged = [
            _volume_alarm(_DAMAGED, volume, text, is_warning=volume.disposable)
            for volume, _, text in unrestorable(state)
        ]
        return [*found, *_state_alarms(stored, now), *_first_of(damaged), *_first_of(of_volumes)]


def _volume_alarm(kind: str, volume: Volume, what: str, *, is_warning: bool) -> Alarm:
    alarm = Alarm(kind=kind, about="volume backup", what=what, is_warning=is_warning)
    alarm.subject, alarm.subject_domain = f"volume/{volume.name}", volume.domain
    alarm.command = _BACK_UP if kind == _DAMAGED else ""
    return alarm


def _first_of(alarms: Sequence[Alarm]) -> list[Alarm]:
    first = sorted(alarms, key=lambda each: each.is_warning)[:_VOLUMES_MAX]
    if more := len(alarms) - len(first):
        first[-1].what += f" (and {more} more: diegod backup status)"
    return first


def _state_alarms(stored: StoredBackups, now: float) -> Iterator[Alarm]:
    state = stored.state
    if state.not_covered:
        what = f"the newest backup lacks {len(state.not_covered)} of the images"
        yield backup_alarm("image backup", what, _BACK_UP)
    damage = Alarm(kind=_DAMAGED, subject=_REPOSITORY, command=_BACK_UP)
    if state.rehearsal_failure:
        damage.about = "rehearsal"
        damage.what = f"diegod backup verify failed {state.rehearsal_failure}"
        yield damage
    elif state.backup_id in state.repository.damaged_ids:
        damage.about = "cluster backup"
        damage.what = "the newest backup of the cluster state cannot be restored"
        yield damage
    for repository in (state.repository, *stored.repositories):
        yield from _damage_alarms(repository, now)


def _damage_alarms(state: RepositoryState, now: float) -> Iterator[Alarm]:
    name = f"domain-{state.domain}" if state.domain else CLUSTER_REPOSITORY
    alarm = Alarm(kind=_DAMAGED, about=f"repository {name}", subject=f"repository/{name}")
    if state.HasField("damaged_at"):
        alarm.since.CopyFrom(state.damaged_at)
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
