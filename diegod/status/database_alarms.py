"""Derives a database's alarms from the report of its server.

Commands are built only from the cluster's records, because a container writes the report.
"""

import shlex
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from enum import StrEnum

from diegod.database_tools.layout import DAMAGED_DIRECTORY, FULL_DISK_BYTES, REPAIR_VARIABLE
from diegod.models.backups.thinning import DAY_S
from diegod.models.cluster.disk_reserves import warning_bytes
from diegod.models.quantities import age, amount
from diegod.models.timestamps import NS_PER_S, seconds, stamp
from diegod.v1.cluster_pb2 import Alarm
from diegod.v1.database_pb2 import (
    ActivityReport,
    DatabaseReport,
    LogDamage,
    RecoveryReport,
    ReplicationReport,
)
from diegod.v1.volume_pb2 import DatabaseStatus

#: A server reports every 30 s, and its queries time out after 60 s.
STALE_AFTER_S = 180.0
SLOW_START_S = 900.0
#: A planned restart of a member takes less.
DEGRADED_S_MAX = 120.0
#: A member reports every 2 s, and its checks time out after some seconds.
_MEMBER_STALE_AFTER_S = 20.0
#: Commits wait for up to 12 s when a standby is lost.
_COMMIT_WAIT_S_MAX = 15
#: The trial restore runs weekly.
TRIAL_OVERDUE_S = 9 * DAY_S
#: The second weekly trial comes after this time, however long each one takes.
_TRIALS_FAILING_S = 13 * DAY_S
#: Base backups are daily.
_BACKUPS_FAILING_S = 2 * DAY_S
_BLOCKED_S_MAX = 60
#: The buffers of a write count towards the limit, so Valkey rejects it just below 100%.
_MEMORY_PERCENT_MAX, _MEMORY_PERCENT_FULL = 80, 99
_MEMORY_KILL_SHOWN_S = DAY_S
_CONNECTIONS_PERCENT_MAX = 95
#: Autovacuum starts at 200 or 400 million, and PostgreSQL rejects writes at 2,144 million.
_ID_AGE_MAX, _ID_AGE_REJECTED = 1_000_000_000, 2_144_000_000
#: A new primary must list the repository again, and a first backup takes some time.
_FIRST_BACKUP_S = 900.0


class DatabaseAlarmKind(StrEnum):
    """The values of `Alarm.kind`. Scripts depend on them."""

    SERVER = "database_server"
    REPORT = "database_report"
    DISK = "database_disk"
    MEMORY = "database_memory"
    ARCHIVE = "database_archive"
    GAP = "database_gap"
    BACKUP = "database_backup"
    TRIAL = "database_trial"
    FAILOVER = "database_failover"
    NO_BACKUP = "database_no_backup"
    CONNECTIONS = "database_connections"
    MEMORY_KILL = "database_memory_kill"
    WRAPAROUND = "database_wraparound"
    READ_ONLY = "database_read_only"
    DAMAGE = "database_damage"
    COMMITS = "database_commits"
    SLOW_STANDBY = "database_slow_standby"
    LOCK = "database_lock"


_REJECTING_KINDS = (
    *(DatabaseAlarmKind.SERVER, DatabaseAlarmKind.READ_ONLY, DatabaseAlarmKind.DISK),
    *(DatabaseAlarmKind.MEMORY, DatabaseAlarmKind.WRAPAROUND),
)


@dataclass(frozen=True)
class DatabaseServer:
    """A server that is starting or running, or has crashed."""

    name: str
    domain: str
    volume: str
    trial_schedule: str  # empty: it has none
    memory_mb: int
    is_ready: bool
    member: int | None = None  # its index in a replicated database
    memory_killed_at: float = 0  # the last kill at this memory limit
    member_cells: Mapping[int, str] = field(default_factory=dict)  # by index

    def command(self, verb: str, *arguments: str) -> str:
        return shlex.join(("diegod", *verb.split(), self.name, "-d", self.domain, *arguments))


def database_status(
    server: DatabaseServer,
    report: DatabaseReport,
    watched_s: float,
    now: float,
    degraded_s: float = 0,
) -> DatabaseStatus:
    """Return a database's status and alarms.

    `watched_s` is how long the cell has known the container, and `degraded_s` is how long its
    reports have had a `failover_obstacle`. A stale report retains its alarms, because nothing shows
    that their causes are gone.
    """
    is_current = server.is_ready and is_fresh(report, now)
    alarms, logs = [*_of_disk(server, report)], server.command("logs")
    alarms += _of_memory_kill(server, now)
    alarms += _of_id_age(server, report.activity)
    if server.is_ready or is_fresh(report, now):
        alarms += _of_connections(server, report.activity)
    if server.is_ready:
        alarms += _of_server(server, report)
        alarms += _of_lock(server, report) if is_current else ()
        alarms += _of_recovery(server, report.recovery, now) if report.HasField("recovery") else ()
        if is_current:  # a former primary can be unable to replace its report
            alarms += _of_commits(server, report.replication)
        if degraded_s > DEGRADED_S_MAX:
            what = f"could not fail over now: {report.replication.failover_obstacle}"
            fix = "start or uncordon the machines of its members, and check its logs"
            alarms.append(Alarm(kind=DatabaseAlarmKind.FAILOVER, what=what, fix=fix, command=logs))
            alarms[-1].since.FromSeconds(int(now - degraded_s))
        if not is_current and watched_s > STALE_AFTER_S:
            alarms.append(_of_silence(server, max(now - watched_s, seconds(report.checked_at))))
    elif report.HasField("damage"):
        alarms.append(_of_damage(server, report.damage))
    elif watched_s > SLOW_START_S:
        what = f"has been starting for {age(watched_s)}"
        fix = "check whether it is still recovering"
        alarms.append(Alarm(kind=DatabaseAlarmKind.SERVER, what=what, fix=fix, command=logs))
        alarms[-1].since.FromSeconds(int(now - watched_s))
        alarms[-1].is_warning = server.member is not None  # it can be copying the primary
    for each in alarms:
        each.domain, each.about = server.domain, f"{server.domain}/{server.name}"
        member = "" if server.member is None else f" (member {server.member})"
        each.what = f"database {each.about}{member} {each.what}"
        each.subject = f"database/{each.about}"
    return DatabaseStatus(report=report if is_current else None, alarms=alarms)


def rejects_writes(alarms: Iterable[Alarm]) -> bool:
    return any(each.kind in _REJECTING_KINDS and not each.is_warning for each in alarms)


def is_disk_full(report: DatabaseReport) -> bool:
    return report.disk_free_bytes < min(FULL_DISK_BYTES, report.disk_total_bytes)


def has_complete_archive(report: DatabaseReport, now: float) -> bool:
    """Return whether a base backup, the archive and the server's own WAL contain every commit."""
    recovery = report.recovery
    has_fault = recovery.archive_error or recovery.has_open_gap or recovery.trial_error
    return is_fresh(report, now) and bool(recovery.windows) and not has_fault


def is_fresh(report: DatabaseReport, now: float) -> bool:
    limit_s = _MEMBER_STALE_AFTER_S if report.HasField("replication") else STALE_AFTER_S
    return abs(now - seconds(report.checked_at)) <= limit_s


def _of_silence(server: DatabaseServer, since: float) -> Alarm:
    """A silent member is a warning, because the others replace it or report that they cannot."""
    what = "has stopped reporting, so its state and its backups are unknown"
    fix, verb = "check its logs and its disk. If its processes hang, restart it", "lrp restart"
    if server.member is not None:
        what, verb = "has stopped reporting", "logs"
        fix = "check its logs and its disk. It recovers automatically when its machine does"
    alarm = Alarm(kind=DatabaseAlarmKind.REPORT, what=what, fix=fix, command=server.command(verb))
    alarm.is_warning = server.member is not None
    alarm.since.FromSeconds(int(since))
    return alarm


def _of_lock(server: DatabaseServer, report: DatabaseReport) -> Iterator[Alarm]:
    activity, blocker = report.activity, report.activity.blocker
    if activity.blocked_s >= _BLOCKED_S_MAX:
        facts = ", ".join(filter(None, (blocker.role and f"role {blocker.role}", blocker.state)))
        holder = f"session {blocker.pid} ({facts})" if blocker.pid else "an unknown session"
        count = activity.lock_waiters
        alarm = Alarm(
            kind=DatabaseAlarmKind.LOCK,
            what=f"has had queries blocked for {age(activity.blocked_s)} by a lock of {holder}. "
            f"{count} {'query is' if count == 1 else 'queries are'} waiting",
            fix="let that session finish, or terminate it. `db show` prints the command for that",
            command=server.command("db show"),
        )
        alarm.since.FromSeconds(max(0, report.checked_at.seconds - activity.blocked_s))
        yield alarm


def _of_commits(server: DatabaseServer, replication: ReplicationReport) -> Iterator[Alarm]:
    if replication.commit_wait_s >= _COMMIT_WAIT_S_MAX:
        yield Alarm(
            kind=DatabaseAlarmKind.COMMITS,
            what=f"has commits that have waited {age(replication.commit_wait_s)} for its standbys",
            fix="check that their machines run, and their network, disks and load",
            command=server.command("db show"),
        )
    for each in replication.members:
        if each.is_slow:
            cell = server.member_cells.get(each.index) or "an unknown cell"
            yield Alarm(
                kind=DatabaseAlarmKind.SLOW_STANDBY,
                what=f"has excluded member {each.index} on {cell}, which delayed its commits",
                fix="check that machine's network, disk and load. The member returns automatically "
                "when it has kept up for a minute",
            )


def _is_stopped_by_disk(server: DatabaseServer, report: DatabaseReport) -> bool:
    """A member hands over instead, and the primary reports that it could not fail over."""
    return server.member is None and is_disk_full(report)


def _of_disk(server: DatabaseServer, report: DatabaseReport) -> Iterator[Alarm]:
    free, total = report.disk_free_bytes, report.disk_total_bytes
    if free < warning_bytes(total):
        index = f" --index {server.member}" if server.member else ""
        is_full = _is_stopped_by_disk(server, report)
        effect = "That is too little for writes" if is_full else "A full disk stops it"
        yield Alarm(
            kind=DatabaseAlarmKind.DISK,
            what=f"has {amount(free)} of {amount(total)} free on its disk. {effect}",
            is_warning=not is_full,
            fix="free or add disk space on its cell, or move it with "
            f"`diegod volume move {server.volume} CELL{index}`",
        )
    if report.disk_needed_bytes:
        yield Alarm(
            kind=DatabaseAlarmKind.READ_ONLY,
            what="has filled its disk, and rejects the writes of apps until "
            f"{amount(report.disk_needed_bytes)} more are free",
            fix="free disk space on its cell, or drop or truncate a table; DELETE frees no space",
            command=server.command("db shell"),
        )


def _of_memory_kill(server: DatabaseServer, now: float) -> Iterator[Alarm]:
    if server.memory_killed_at and now - server.memory_killed_at < _MEMORY_KILL_SHOWN_S:
        yield Alarm(
            kind=DatabaseAlarmKind.MEMORY_KILL,
            what=f"ran out of memory {age(now - server.memory_killed_at)} ago: a process was "
            f"killed at its limit of {server.memory_mb} MB",
            fix="use fewer connections or smaller queries, or give it more memory",
            command=server.command("db update", "-m", str(2 * server.memory_mb)),
            is_warning=True,
            since=stamp(int(server.memory_killed_at) * NS_PER_S),
        )


def _has_no_connection_left(activity: ActivityReport) -> bool:
    return 0 < activity.connections_max <= activity.connections


def _of_connections(server: DatabaseServer, activity: ActivityReport) -> Iterator[Alarm]:
    used, limit, role = activity.connections, activity.connections_max, activity.busiest_role
    if limit and 100 * used >= _CONNECTIONS_PERCENT_MAX * limit:
        cause = role and f". The role {role} has {activity.busiest_role_connections}"
        yield Alarm(
            kind=DatabaseAlarmKind.CONNECTIONS,
            what=f"uses {used} of {limit} connections, and rejects apps at that limit{cause}",
            fix="make the apps' connection pools smaller, or restart an app that leaks connections",
            is_warning=not _has_no_connection_left(activity),
            command=server.command("db show"),
        )


def _of_id_age(server: DatabaseServer, activity: ActivityReport) -> Iterator[Alarm]:
    ages = (activity.transaction_id_age, "transaction"), (activity.multixact_age, "multixact")
    oldest, kind = max(ages)
    if oldest >= _ID_AGE_MAX:
        target = server.name if server.member is None else f"{server.name}/{server.member}"
        vacuum = ("diegod", "exec", "-d", server.domain, target, "--", "vacuumdb", "--all")
        yield Alarm(
            kind=DatabaseAlarmKind.WRAPAROUND,
            what=f"has a {kind} ID age of {oldest // 10**6} million, and rejects writes at 2144",
            fix="finish its longest transaction, drop unused replication slots, then vacuum it",
            command=shlex.join(vacuum),
            is_warning=oldest < _ID_AGE_REJECTED,
        )


def _of_damage(server: DatabaseServer, damage: LogDamage) -> Alarm:
    content = "can have acknowledged writes"
    if damage.is_only_zeros:
        content = "are zeros. A power cut can leave those in place of an unacknowledged write"
    return Alarm(
        kind=DatabaseAlarmKind.DAMAGE,
        what=f"does not start: the last {amount(damage.unreadable_bytes)} of its append-only file "
        f"are unreadable, and {content}",
        fix="restore its volume, or start it without those bytes. The damaged file is then "
        f"retained in {DAMAGED_DIRECTORY}",
        command=server.command("lrp update", "-e", f"{REPAIR_VARIABLE}={damage.id}"),
    )


def _of_server(server: DatabaseServer, report: DatabaseReport) -> Iterator[Alarm]:
    # A full disk and the connection limit have their own alarms, with better fixes.
    is_explained = _is_stopped_by_disk(server, report) or _has_no_connection_left(report.activity)
    if report.server_error and not is_explained:
        yield Alarm(
            kind=DatabaseAlarmKind.SERVER,
            what=f"does not work: {report.server_error}",
            fix="remove the cause. Restart it only if the alarm then stays for a minute",
            command=server.command("logs"),
        )
    elif report.cannot_rewrite:
        yield Alarm(
            kind=DatabaseAlarmKind.SERVER,
            what="cannot rewrite its append-only file, which therefore grows",
            fix="free disk space, or remove the cause that its logs name. It retries automatically",
            command=server.command("logs"),
            is_warning=True,
        )
    if report.is_read_only and not report.disk_needed_bytes:
        yield Alarm(
            kind=DatabaseAlarmKind.READ_ONLY,
            what="has a setting that makes it read-only, so it rejects the writes of apps",
            fix="reset that setting, such as default_transaction_read_only, where it was set",
            command=server.command("db shell"),
        )
    if (percent := report.memory_percent) >= _MEMORY_PERCENT_MAX:
        is_full = percent >= _MEMORY_PERCENT_FULL
        limit = "has reached" if is_full else f"uses {percent}% of"
        yield Alarm(
            kind=DatabaseAlarmKind.MEMORY,
            what=f"{limit} its data limit, and rejects writes{'' if is_full else ' at 100%'}",
            fix="delete keys, or give it more memory",
            command=server.command("db update", "-m", str(2 * server.memory_mb)),
            is_warning=not is_full,
        )


def _of_recovery(server: DatabaseServer, recovery: RecoveryReport, now: float) -> Iterator[Alarm]:
    repair = "check the free space and the permissions of /data/repository in its container"
    if recovery.repository:
        replace = server.command("db update", "--repository", "ADDRESS")
        repair = f"repair the storage server, or set new credentials with `{replace}`"
    repair += ". It retries automatically"
    if recovery.archive_error:
        what = f"cannot archive its writes: {recovery.archive_error}"
        yield Alarm(kind=DatabaseAlarmKind.ARCHIVE, what=what, fix=repair)
    if recovery.has_open_gap:
        what = "has a gap in its archive, so its newest writes cannot be restored"
        fix = "resolve its other alarms. It then takes a base backup automatically"
        yield Alarm(kind=DatabaseAlarmKind.GAP, what=what, fix=fix)
    if recovery.backup_error:
        what = f"could not take a base backup: {recovery.backup_error}"
        alarm = Alarm(kind=DatabaseAlarmKind.BACKUP, what=what, fix=repair, is_warning=True)
        if (last := seconds(recovery.last_backup_at)) and now - last >= _BACKUPS_FAILING_S:
            alarm.is_warning = False
            alarm.since.FromSeconds(int(last + DAY_S))
        yield alarm
    created_at = seconds(recovery.created_at)
    is_overdue = recovery.backup_error or (created_at and now - created_at > _FIRST_BACKUP_S)
    if is_overdue and not (recovery.last_backup_at.seconds or recovery.archive_error):
        what = "has no base backup in its repository, so nothing can be restored from it"
        fix = "resolve its other alarms, or wait for the backup that is in progress"
        yield Alarm(kind=DatabaseAlarmKind.NO_BACKUP, what=what, fix=fix)
    yield from _of_trial(server, recovery, now)


def _of_trial(server: DatabaseServer, recovery: RecoveryReport, now: float) -> Iterator[Alarm]:
    created_at = seconds(recovery.created_at)
    last = max(seconds(recovery.trial_at), created_at)
    trial = f"diegod task dispatch {server.trial_schedule} --wait"
    if recovery.trial_error:
        what = f"failed its trial restore: {recovery.trial_error}"
        fix = "remove the cause, then repeat the trial"
        failing_s = last - max(seconds(recovery.trial_passed_at), created_at)
        alarm = Alarm(kind=DatabaseAlarmKind.TRIAL, what=what, fix=fix, command=trial)
        alarm.is_warning = failing_s < _TRIALS_FAILING_S and not recovery.has_damaged_backup
        alarm.since.FromSeconds(int(last))
        yield alarm
    elif server.trial_schedule and last and now - last > TRIAL_OVERDUE_S:
        what = f"has had no trial restore for {age(now - last)}"
        fix = f"start one. If its schedule was removed, first run `{server.command('db update')}`"
        yield Alarm(
            kind=DatabaseAlarmKind.TRIAL, what=what, fix=fix, command=trial, is_warning=True
        )
