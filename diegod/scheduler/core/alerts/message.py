"""Formats one notification for all alerts that an address has not received yet."""

from collections.abc import Sequence
from datetime import UTC, datetime
from typing import NamedTuple

from google.protobuf.timestamp_pb2 import Timestamp

from diegod.models.timestamps import seconds
from diegod.v1.record_pb2 import Alert


class AlertMessage(NamedTuple):
    title: str
    text: str


def message(cluster: str, alerts: Sequence[Alert]) -> AlertMessage:
    """Build one notification that lists the firing alerts and then the resolved ones.

    The title shows the first alert and the number of other alerts.
    """
    firing = [alert for alert in alerts if not alert.HasField("ended_at")]
    resolved = [alert for alert in alerts if alert.HasField("ended_at")]
    first = (*firing, *resolved)[0]
    title = f"{cluster}: {'resolved: ' if first in resolved else ''}{_cause(first)}"
    if len(alerts) > 1:
        title += f" (and {len(alerts) - 1} more)"
    lines = [_firing_text(alert) for alert in firing] + [
        _resolved_text(alert) for alert in resolved
    ]
    return AlertMessage(" ".join(title.split()), "\n\n".join(lines))


def _cause(alert: Alert) -> str:
    """The fix follows on its own line."""
    return alert.what.partition("\n")[0]


def _firing_text(alert: Alert) -> str:
    return (
        f"{alert.what}\nsince {_time(alert.since)}. How to fix it: diegod alerts show {alert.name}"
    )


def _resolved_text(alert: Alert) -> str:
    return f"resolved: {_cause(alert)}\nfrom {_time(alert.since)} to {_time(alert.ended_at)}"


def _time(at: Timestamp) -> str:
    return datetime.fromtimestamp(seconds(at), UTC).strftime("%Y-%m-%d %H:%M UTC")
