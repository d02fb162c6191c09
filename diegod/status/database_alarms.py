"""Derives a database's alarms from the report of its server.

Commands are built only from the cluster's records, because a container writes the report.
"""

import shlex
from collections.abc import Iterator
from dataclasses import dataclass
from enum import StrEnum

from diegod.models.cluster.disk_reserves import warning_bytes
from diegod.models.quantities import age, amount
from diegod.models.timestamps import seconds
from diegod.v1.cluster_pb2 import Alarm
from diegod.v1.database_pb2 import DatabaseReport, RecoveryReport
from diegod.v1.volume_pb2 import DatabaseStatus

#: A server reports every 30 s, and its queries time out after 60 s.
STALE_AFTER_S = 180.0
SLOW_START_S = 900.0
#: A planned restart of a member takes less.
DEGRADED_S_MAX = 120.0
#: A member reports every 2 s, and its checks time out after some seconds.
_MEMBER_STALE_AFTER_S = 20.0
#: The trial restore runs weekly.
TRIAL_OVERDUE_S = 9 * 86_400.0
_MEMORY_PERCENT_MAX = 80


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


#: New writes could be lost or blocked, so these change the health verdict.
_PROBLEMS = (DatabaseAlarmKind.ARCHIVE, DatabaseAlarmKind.GAP, DatabaseAlarmKind.FAILOVER)


@dataclass(frozen=True)
class DatabaseServer:
    """A server that is starting or running."""

    name: str
    domain: str
    volume: str
    trial_schedule: str  # empty: it has none
    memory_mb: int
    is_ready: bool
    member: int | None = None  # its index in a replicated database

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
    is_current = server.is_ready and _is_fresh(report, now)
    alarms, logs = [*_of_disk(server, report)], server.command("logs")
    if server.is_ready:
        alarms += _of_server(server, report)
        alarms += _of_recovery(server, report.recovery, now) if report.HasField("recovery") else ()
        if degraded_s > DEGRADED_S_MAX:
            what = f"could not fail over now: {report.replication.failover_obstacle}"
            fix = "start or uncordon the machines of its members, and check its logs"
            alarms.append(Alarm(kind=DatabaseAlarmKind.FAILOVER, what=what, fix=fix, command=logs))
        if not is_current and watched_s > STALE_AFTER_S:
            what = "has stopped reporting, so its state and its backups are unknown"
            fix = "check its logs and its disk, then restart it"
            restart = server.command("lrp restart")
            alarms.append(Alarm(kind=DatabaseAlarmKind.REPORT, what=what, fix=fix, command=restart))
    elif watched_s > SLOW_START_S:
        what = f"has been starting for {age(watched_s)}"
        fix = "check whether it is still recovering"
        alarms.append(Alarm(kind=DatabaseAlarmKind.SERVER, what=what, fix=fix, command=logs))
    for each in alarms:
        each.domain, each.about = server.domain, f"{server.domain}/{server.name}"
        member = "" if server.member is None else f" (member {server.member})"
        each.what = f"database {each.about}{member} {each.what}"
        each.is_warning = each.kind not in _PROBLEMS
    return DatabaseStatus(report=report if is_current else None, alarms=alarms)


def has_complete_archive(report: DatabaseReport, now: float) -> bool:
    """Return whether a base backup, the archive and the server's own WAL contain every commit."""
    recovery = report.recovery
    has_fault = recovery.archive_error or recovery.has_open_gap or recovery.trial_error
    return _is_fresh(report, now) and bool(recovery.windows) and not has_fault


def _is_fresh(report: DatabaseReport, now: float) -> bool:
    limit_s = _MEMBER_STALE_AFTER_S if report.HasField("replication") else STALE_AFTER_S
    return abs(now - seconds(report.checked_at)) <= limit_s


def _of_disk(server: DatabaseServer, report: DatabaseReport) -> Iterator[Alarm]:
    free, total = report.disk_free_bytes, report.disk_total_bytes
    if free < warning_bytes(total):
        index = f" --index {server.member}" if server.member else ""
        yield Alarm(
            kind=DatabaseAlarmKind.DISK,
            what=f"has {amount(free)} of {amount(total)} free on its disk. A full disk stops it",
            fix="free or add disk space on its cell, or move it with "
            f"`diegod volume move {server.volume} CELL{index}`",
        )


def _of_server(server: DatabaseServer, report: DatabaseReport) -> Iterator[Alarm]:
    if report.server_error:
        yield Alarm(
            kind=DatabaseAlarmKind.SERVER,
            what=f"does not work: {report.server_error}",
            fix="check its logs, remove the cause, then restart it",
            command=server.command("lrp restart"),
        )
    if report.memory_percent >= _MEMORY_PERCENT_MAX:
        yield Alarm(
            kind=DatabaseAlarmKind.MEMORY,
            what=f"uses {report.memory_percent}% of its data limit, and rejects writes at 100%",
            fix="delete keys, or give it more memory",
            command=server.command("db update", "-m", str(2 * server.memory_mb)),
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
        yield Alarm(kind=DatabaseAlarmKind.BACKUP, what=what, fix=repair)
    last = max(seconds(recovery.trial_at), seconds(recovery.created_at))
    trial = f"diegod task dispatch {server.trial_schedule} --wait"
    if recovery.trial_error:
        what = f"failed its trial restore: {recovery.trial_error}"
        fix = "remove the cause, then repeat the trial"
        yield Alarm(kind=DatabaseAlarmKind.TRIAL, what=what, fix=fix, command=trial)
    elif server.trial_schedule and last and now - last > TRIAL_OVERDUE_S:
        what = f"has had no trial restore for {age(now - last)}"
        fix = f"start one. If its schedule was removed, first run `{server.command('db update')}`"
        yield Alarm(kind=DatabaseAlarmKind.TRIAL, what=what, fix=fix, command=trial)
