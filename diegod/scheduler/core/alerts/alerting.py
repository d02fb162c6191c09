"""Tracks which alerts are firing or resolved, and which `[alerts]` addresses were notified.

An alert is stored in the brain lock's record from when it fires until every address has been
notified of its resolution, so a new brain does not repeat notifications. `alert_watch` and
`interfaces.AlertSender` send the notifications. The Prometheus rules are in `telemetry.alerts`.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from diegod.models.cluster.alarms import (
    DATABASE_ALERT,
    DEPLOYMENT_ALERT,
    DEPLOYMENT_KIND,
    FAILED_OVER_ALERT,
    FAILED_OVER_KIND,
    REBOOT_KIND,
    alarm_text,
)
from diegod.models.history.failing import failing_text
from diegod.models.network.certificate_states import ALARMING
from diegod.models.timestamps import NS_PER_S, seconds, stamp
from diegod.scheduler.core.alerts.problems import (
    LastRunOutcome,
    hung_run,
    is_looping,
    last_run_outcome,
    why_failed,
)
from diegod.scheduler.core.alerts.volumes import volume_alerts
from diegod.scheduler.core.snapshot import ClusterSnapshot
from diegod.status.health import cell_problems, needs_router, router_problems
from diegod.v1.cluster_pb2 import Alarm
from diegod.v1.ingress_pb2 import GetIngressReply, IngressCertificate
from diegod.v1.record_pb2 import Alert, Cell

#: A cell that has been missing for less than this may only be restarting.
MISSING_AFTER_S = 60.0
#: A problem must be absent for this long before its alert resolves, because it may recur.
RESOLVED_AFTER_S = 60.0
ALERTS_MAX = 200
WHAT_MAX = 300

#: Maps the kind of a BBS member's alarm to the name of the alert that documents it.
_ALERT_BY_ALARM = {
    "backup": "DiegodBackupOld",
    "backup_damaged": "DiegodBackupDamaged",
    "certificate": "DiegodCertificateEnds",
    "disk": "DiegodBbsDiskFull",
}
_HTTPS_CERTIFICATE = "DiegodHttpsCertificateExpiring"
_SITE_FAILING = "DiegodSiteFailing"
_HOST_FAULT = "DiegodHostFault"
_OTHER_ALARM = "DiegodBbsAlarm"
#: The prefix of `Alarm.about` for a member's own certificates. Released members send this value.
_OWN = "our own"


class AlertKey(NamedTuple):
    """The identity of an alert."""

    name: str
    about: str


@dataclass(frozen=True)
class MemberReport:
    """The alarms that one BBS member reports. `alarms` is None if the member did not respond."""

    member_id: str
    alarms: Sequence[Alarm] | None


def find_problems(
    snapshot: ClusterSnapshot,
    now: float,
    members: Sequence[MemberReport],
    ingress: GetIngressReply | None = None,
) -> Mapping[AlertKey, str]:
    """Return all current problems that warrant an alert, each with a one-sentence text."""
    found = dict(_cell_alerts(snapshot, members, now)) | _lrp_alerts(snapshot, now)
    for name, schedule in snapshot.schedules.items():
        if last_run_outcome(snapshot, schedule)[0] is LastRunOutcome.FAILED:
            why = why_failed(snapshot, schedule)
            found[AlertKey("DiegodScheduleFailed", name)] = f"schedule {name} has failed: {why}"
        if task := hung_run(snapshot, schedule):
            what = f"schedule {name} skips its runs, because task {task.task_guid} does not finish"
            found[AlertKey("DiegodScheduleHung", name)] = what
    for name, alarm in volume_alerts(snapshot, now):
        found[AlertKey(name, alarm.about)] = _short_text(alarm)
    for member in members:
        found.update(_member_alerts(member))
    if ingress is not None and not ingress.is_partial:
        found.update(_router_alerts(snapshot, ingress))
    found.update(_certificate_alerts(ingress.certificates if ingress is not None else ()))
    for site in ingress.failing_sites if ingress is not None else ():
        guid = site.process_guid
        found[AlertKey(_SITE_FAILING, guid)] = f"site {guid}: {failing_text(site)}"
    return {key: found[key][:WHAT_MAX] for key in sorted(found)[:ALERTS_MAX]}


def _cell_alerts(
    snapshot: ClusterSnapshot, members: Sequence[MemberReport], now: float
) -> Iterator[tuple[AlertKey, str]]:
    alarms = [alarm for member in members for alarm in member.alarms or ()]
    for problem in cell_problems(snapshot.cells.values(), alarms):
        cell = snapshot.cells[problem.about]
        if cell.state == Cell.MISSING:
            if now - seconds(cell.since) >= MISSING_AFTER_S:
                what = f"{problem.what}: it has stopped sending heartbeats"
                yield AlertKey("DiegodCellMissing", cell.cell_id), what
        elif cell.short_of_disk:
            yield AlertKey("DiegodCellDiskFull", cell.cell_id), problem.what
        else:
            yield AlertKey(_HOST_FAULT, f"cell/{cell.cell_id} {problem.kind}"), problem.what


def _lrp_alerts(snapshot: ClusterSnapshot, now: float) -> dict[AlertKey, str]:
    """Return one crash loop alert per LRP, however many of its instances crash."""
    found = {}
    for row in snapshot.instance_index.with_crashes.values():
        if is_looping(row, now):
            what = f"LRP {row.process_guid} is in a crash loop: {row.crash_reason}"
            found[AlertKey("DiegodCrashLoop", row.process_guid)] = what
    return found


def _member_alerts(member: MemberReport) -> Iterator[tuple[AlertKey, str]]:
    if member.alarms is None:
        what = (
            f"BBS member {member.member_id} is not responding: "
            "the BBS may lose quorum if another member fails"
        )
        yield AlertKey("DiegodFollowerBehind", member.member_id), what
        return
    for alarm in member.alarms:
        if alarm.kind != REBOOT_KIND:
            yield _key_of(alarm, member.member_id), _short_text(alarm)


def _short_text(alarm: Alarm) -> str:
    text = alarm_text(alarm)
    if len(text) > WHAT_MAX and text != alarm.what:  # a truncated command is dangerous
        return f"{alarm.what}. `diegod status` shows the fix"
    return text


def _key_of(alarm: Alarm, member_id: str) -> AlertKey:
    if alarm.kind == DEPLOYMENT_KIND:
        return AlertKey(DEPLOYMENT_ALERT, alarm.about)
    if alarm.kind == FAILED_OVER_KIND:
        return AlertKey(FAILED_OVER_ALERT, alarm.about)
    if alarm.domain:
        return AlertKey(DATABASE_ALERT, f"{alarm.about} {alarm.kind}")
    if alarm.is_host_fault and alarm.kind == "disk":
        return AlertKey("DiegodCellDiskFull", alarm.node_id)
    if alarm.is_host_fault:
        return AlertKey(_HOST_FAULT, f"{alarm.about} {alarm.kind}")
    is_own = not alarm.about or alarm.about.startswith(_OWN)
    return AlertKey(
        _ALERT_BY_ALARM.get(alarm.kind, _OTHER_ALARM), member_id if is_own else alarm.about
    )


def _router_alerts(
    snapshot: ClusterSnapshot, ingress: GetIngressReply
) -> Iterator[tuple[AlertKey, str]]:
    """Yield alerts for the router problems that no router can report, such as a missing router.

    A running router reports its own problems as alarms.
    """
    has_routes = not ingress.routers and any(map(needs_router, snapshot.desired.values()))
    for each in router_problems(ingress, has_routes=has_routes):
        if each.source == "router":
            yield AlertKey(_HOST_FAULT, f"router/{each.about} {each.kind}"), each.what


def _certificate_alerts(
    certificates: Sequence[IngressCertificate],
) -> Iterator[tuple[AlertKey, str]]:
    """Yield alerts for expiring or invalid HTTPS certificates.

    An alert identifies its certificate by fingerprint and not by host name, because every user can
    read alerts.
    """
    for each in certificates:
        if each.state not in ALARMING:
            continue
        is_early = each.state == IngressCertificate.NOT_YET_VALID
        at = (each.not_before if is_early else each.not_after).ToDatetime()
        what = (
            f"the HTTPS certificate {each.name} is valid only {'from' if is_early else 'until'} "
            f"{at:%Y-%m-%d %H:%M} UTC"
        )
        reason = f": {each.last_error}" if each.last_error else ""
        yield AlertKey(_HTTPS_CERTIFICATE, each.fingerprint[:16]), what + reason


def update_alerts(
    known: Sequence[Alert],
    found: Mapping[AlertKey, str],
    cleared_since: Mapping[AlertKey, float],
    now: float,
) -> list[Alert]:
    """Return the known alerts with their states updated, plus the new ones.

    `cleared_since` holds the time since which each known alert's problem has been absent.
    """
    alerts, left = [], dict(found)
    for old in known:
        alert, key = Alert(), alert_key(old)
        alert.CopyFrom(old)
        has_ended = old.HasField("ended_at")
        if key in left:
            left.pop(key)
            if has_ended:  # it is firing again
                alert.ClearField("ended_at")
                del alert.told[:]
        elif not has_ended and now - cleared_since.get(key, now) >= RESOLVED_AFTER_S:
            alert.ended_at.CopyFrom(stamp(int(now * NS_PER_S)))
            del alert.told[:]
        alerts.append(alert)
    since = stamp(int(now * NS_PER_S))
    new = [Alert(name=s.name, about=s.about, what=what, since=since) for s, what in left.items()]
    return [*alerts, *new][:ALERTS_MAX]


def cleared_alerts(
    known: Sequence[Alert],
    found: Collection[AlertKey],
    members: Sequence[MemberReport],
    ingress: GetIngressReply | None = None,
) -> Iterator[AlertKey]:
    """Yield the keys of the known alerts whose problems are gone.

    Alerts that come from BBS members' alarms are skipped while any member does not respond, because
    the state of those alarms is then unknown.
    """
    is_silent = any(member.alarms is None for member in members)
    knows_ingress = ingress is not None and not ingress.is_partial
    for alert in known:
        if alert.name in (_HTTPS_CERTIFICATE, _SITE_FAILING) and not knows_ingress:
            continue
        is_alarm = alert.name in (*_ALERT_BY_ALARM.values(), _OTHER_ALARM)
        if alert_key(alert) not in found and not (is_alarm and is_silent):
            yield alert_key(alert)


def alert_key(alert: Alert) -> AlertKey:
    return AlertKey(alert.name, alert.about)


def unsent_alerts(alerts: Sequence[Alert], address: str) -> list[Alert]:
    """Return the alerts that this address has not been notified of."""
    return [alert for alert in alerts if address not in alert.told]


def prune_alerts(alerts: Sequence[Alert], addresses: Collection[str]) -> list[Alert]:
    """Drop the resolved alerts that every address has been notified of."""
    return [
        alert
        for alert in alerts
        if not (alert.HasField("ended_at") and set(addresses) <= set(alert.told))
    ]
