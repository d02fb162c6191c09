"""Tracks which alerts are firing or resolved, and which `[alerts]` addresses were notified.

The alerts are those of the leader's list of problems. An alert is stored in the brain lock's record
from when it fires until every address has been notified of its resolution, so a new brain does not
repeat notifications. The Prometheus rules are in `telemetry.alerts`.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import NamedTuple

from diegod.models.cluster.alarms import fix_text
from diegod.models.hints.printable import one_line
from diegod.models.timestamps import NS_PER_S, stamp
from diegod.v1.problem_pb2 import ClusterProblem, ListProblemsReply
from diegod.v1.record_pb2 import Alert

#: A problem must be absent for this long before its alert resolves, because it may recur.
RESOLVED_AFTER_S = 60.0
ALERTS_MAX = 200
WHAT_MAX = 400


class AlertKey(NamedTuple):
    """The identity of an alert."""

    name: str
    about: str


def firing_alerts(reply: ListProblemsReply) -> dict[AlertKey, ClusterProblem]:
    """Return the worst problem of each alert. Critical ones come first."""
    found: dict[AlertKey, ClusterProblem] = {}
    for problem in reply.problems:
        for each in problem.alerts:
            found.setdefault(AlertKey(each.name, each.about), problem)
    return found


def update_alerts(
    known: Sequence[Alert],
    found: Mapping[AlertKey, ClusterProblem],
    cleared_since: Mapping[AlertKey, float],
    now: float,
) -> list[Alert]:
    """Return the known alerts with their states updated, plus the new ones.

    `cleared_since` holds the time since which each known alert's problem has been absent. At the
    limit, the alerts of the least severe problems are omitted.
    """
    alerts, at = {}, stamp(int(now * NS_PER_S))
    for old in known:
        alert, key = Alert(), alert_key(old)
        alert.CopyFrom(old)
        has_ended = old.HasField("ended_at")
        if key in found and has_ended:
            continue  # it is firing again, as a new alert
        if not has_ended and now - cleared_since.get(key, now) >= RESOLVED_AFTER_S:
            alert.ended_at.CopyFrom(at)
            del alert.told[:]
        alerts[key] = alert
    for key, problem in found.items():
        since = problem.since if problem.HasField("since") else at
        new = Alert(name=key.name, about=key.about, what=_short_text(problem), since=since)
        alerts.setdefault(key, new)
    critical = {key for key, each in found.items() if each.severity == ClusterProblem.CRITICAL}
    return [alerts[key] for key in sorted(alerts, key=lambda key: key not in critical)][:ALERTS_MAX]


def _short_text(problem: ClusterProblem) -> str:
    fix = fix_text(problem.fix, problem.command, problem.node_id)
    if len(problem.cause) + len(fix) + 2 > WHAT_MAX:  # a truncated command is dangerous
        fix = "`diegod status` shows the fix"
    return f"{one_line(problem.cause)[: WHAT_MAX - len(fix) - 2]}\n{fix}".strip()


def cleared_alerts(known: Sequence[Alert], reply: ListProblemsReply) -> Iterator[AlertKey]:
    """Yield the keys of the known alerts whose problems are gone, and not merely unknown."""
    found = firing_alerts(reply)
    for key in map(alert_key, known):
        unknown = (
            key.name.startswith(x.name) and key.about.startswith(x.about) for x in reply.unknown
        )
        if key not in found and not any(unknown):
            yield key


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
