"""Converts alarms to problems. An alarm is a fault that one part of the cluster has observed."""

from collections.abc import Iterator

from diegod.models.cluster.alarms import (
    DATABASE_ALERT,
    DEPLOYMENT_ALERT,
    DEPLOYMENT_KIND,
    FAILED_OVER_ALERT,
    FAILED_OVER_KIND,
    REBOOT_KIND,
)
from diegod.models.databases.names import database_of
from diegod.models.definitions.image_volumes import UNSAVED_DATA
from diegod.models.network.encryption import UNENCRYPTED
from diegod.models.timestamps import seconds
from diegod.status.database_alarms import DatabaseAlarmKind
from diegod.status.database_notes import OUTDATED, UNFINISHED
from diegod.status.problems.facts import (
    CLUSTER,
    CRITICAL,
    HOST_FAULT,
    RESTART_S,
    WARNING,
    Candidate,
    ProblemFacts,
)
from diegod.status.volume_alarms import AFTER_LOSS, LOCAL_BACKUPS_KIND, ReplicationAlarm
from diegod.v1.cluster_pb2 import Alarm
from diegod.v1.problem_pb2 import AlertId, ClusterProblem
from diegod.v1.record_pb2 import Cell

VOLUME_AT_RISK = "DiegodVolumeAtRisk"
_BACKUP_KINDS = ("backup", "backup_damaged")
_MEMBER_ALERTS = {
    "backup": "DiegodBackupOld",
    "backup_damaged": "DiegodBackupDamaged",
    "certificate": "DiegodCertificateEnds",
    "disk": "DiegodBbsDiskFull",
}
_OTHER_ALERT = "DiegodBbsAlarm"
_VOLUME_ALERTS: dict[str, str] = {
    ReplicationAlarm.FAILING_OVER: "DiegodVolumeFailoverWaiting",
    ReplicationAlarm.FAILOVER_WAITING: "DiegodVolumeFailoverWaiting",
    ReplicationAlarm.FAILED_OVER: "DiegodVolumeFailedOver",
    ReplicationAlarm.COPIES: "DiegodVolumeTooFewCopies",
    ReplicationAlarm.CONVERSION: "DiegodVolumeTooFewCopies",
    ReplicationAlarm.LAG: "DiegodVolumeReplicaLag",
    ReplicationAlarm.NEARLY_FULL: "DiegodVolumeNearlyFull",
}
_VOLUME_KINDS = (*ReplicationAlarm, LOCAL_BACKUPS_KIND)
#: Routine warnings, which cause no notification.
_UNNOTIFIED = (REBOOT_KIND, OUTDATED, UNFINISHED, "volume_locks")
_DATA_RISKS = (
    *(*_BACKUP_KINDS, LOCAL_BACKUPS_KIND, UNSAVED_DATA, "container_data", "saved_files", "purged"),
    *(x for x in ReplicationAlarm if x not in (x.COPYING, x.FAILED_OVER, x.MOVE)),
    *(DatabaseAlarmKind.ARCHIVE, DatabaseAlarmKind.GAP, DatabaseAlarmKind.BACKUP),
    *(DatabaseAlarmKind.NO_BACKUP, DatabaseAlarmKind.TRIAL, DatabaseAlarmKind.DAMAGE),
    *(DatabaseAlarmKind.DISK, DatabaseAlarmKind.FAILOVER, DatabaseAlarmKind.REPORT),
)
#: Restarts do not make these worse, and an upgrade can fix them.
_NOT_BLOCKING = ("backup", LOCAL_BACKUPS_KIND, UNENCRYPTED)
#: The prefix of `Alarm.about` for a member's own certificates. Released members send this value.
_OWN = "our own"
_FAILED_OVER_ALERT_S = 3600.0


def alarm_problems(facts: ProblemFacts, now: float) -> Iterator[Candidate]:
    """Yield one problem for an alarm that several members report, with the alerts of each.

    A summary has none: it repeats a problem of the network or of a router.
    """
    found: dict[tuple[str, str, str], Candidate] = {}
    for member_id, alarm in facts.alarms:
        if not alarm.is_summary:
            delay_s = RESTART_S if alarm.kind in AFTER_LOSS else 0.0
            new = Candidate(problem_of(alarm, member_id), 0.0, delay_s, seconds(alarm.since))
            problem = found.setdefault((alarm.kind, alarm.about, alarm.what), new).problem
            if (alert := _alert(alarm, member_id, now)) and alert not in problem.alerts:
                problem.alerts.append(alert)
    yield from found.values()


def unknown_alarms(facts: ProblemFacts) -> Iterator[AlertId]:
    """Yield the alerts whose alarms would come from a member or a cell that does not respond."""
    if facts.silent_members:
        yield from (AlertId(name=each) for each in (*_MEMBER_ALERTS.values(), _OTHER_ALERT))
    missing = {x.cell_id for x in facts.cells if x.state == Cell.MISSING and not x.loss_accepted}
    silent = (f"router/{each.node_id}" for each in facts.ingress.routers if not each.is_reporting)
    for each in (*(f"cell/{cell_id}" for cell_id in sorted(missing)), *silent):
        yield AlertId(name=HOST_FAULT, about=f"{each} ")
    yield from (AlertId(name="DiegodCellDiskFull", about=each) for each in sorted(missing))
    for volume in facts.volumes:
        if (name := database_of(volume)) and any(x.cell_id in missing for x in volume.folders):
            yield AlertId(name=DATABASE_ALERT, about=f"{volume.domain}/{name} ")


def problem_of(alarm: Alarm, member_id: str = "") -> ClusterProblem:
    # For 0.6 only: its members do not mark the expiry of a certificate as a warning.
    is_warning = alarm.kind == "certificate" or (alarm.is_warning and alarm.kind != UNENCRYPTED)
    return ClusterProblem(
        source="alarm",
        kind=alarm.kind,
        severity=WARNING if is_warning else CRITICAL,
        subject=alarm.subject or _subject(alarm, member_id),
        about=alarm.about or "bbs",
        domain=alarm.domain or alarm.subject_domain,
        cause=alarm.what,
        fix=alarm.fix,
        command=alarm.command,
        node_id=alarm.node_id,
        risks_data=alarm.kind in _DATA_RISKS,
        blocks_restarts=not (is_warning or alarm.domain or alarm.kind in _NOT_BLOCKING),
    )


def _subject(alarm: Alarm, member_id: str) -> str:
    name = alarm.about.partition(" ")[0]
    if alarm.kind == DEPLOYMENT_KIND:
        return f"app/{name}"
    if _is_of_database(alarm):
        return f"database/{name}"
    if alarm.process_guid:
        return f"lrp/{alarm.process_guid}"
    if name.startswith(("cell/", "router/", "bbs/")):
        return name
    return f"bbs/{member_id}" if member_id and _is_own(alarm) else CLUSTER


def _is_of_database(alarm: Alarm) -> bool:
    return bool(alarm.domain) and alarm.kind.startswith("database_")


def _is_own(alarm: Alarm) -> bool:
    return not alarm.about or alarm.about.startswith(_OWN)


def _alert(alarm: Alarm, member_id: str, now: float) -> AlertId | None:
    """Return the identity of the alarm's notification. It must not change between releases."""
    kind, about = alarm.kind, alarm.about
    if kind in _UNNOTIFIED:
        return None
    if kind in _VOLUME_KINDS:
        return _volume_alert(alarm, now)
    if kind == "purged":
        name, about = VOLUME_AT_RISK, f"{alarm.subject} purged at {alarm.since.seconds}"
    elif kind in (DEPLOYMENT_KIND, FAILED_OVER_KIND):
        name = DEPLOYMENT_ALERT if kind == DEPLOYMENT_KIND else FAILED_OVER_ALERT
    elif _is_of_database(alarm):
        name, about = DATABASE_ALERT, f"{about} {kind}"
    elif alarm.is_host_fault and kind == "disk":
        name, about = "DiegodCellDiskFull", alarm.node_id
    elif alarm.is_host_fault:
        name, about = HOST_FAULT, f"{about} {kind}"
    else:
        name, about = _MEMBER_ALERTS.get(kind, _OTHER_ALERT), member_id if _is_own(alarm) else about
    return AlertId(name=name, about=about)


def _volume_alert(alarm: Alarm, now: float) -> AlertId | None:
    name, about = _VOLUME_ALERTS.get(alarm.kind, ""), alarm.about
    if alarm.kind == ReplicationAlarm.FAILED_OVER:  # each one is notified
        about += f" at {alarm.since.ToDatetime():%H:%M:%S}"
        name = name if now - seconds(alarm.since) < _FAILED_OVER_ALERT_S else ""
    name = name or ("" if alarm.is_warning else VOLUME_AT_RISK)
    return AlertId(name=name, about=about) if name else None
