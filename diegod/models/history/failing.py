"""Decides from an LRP's history whether its site is failing, and since when."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime

from diegod.models.quantities import age
from diegod.v1.history_pb2 import FailingSite, HistoryEvent, HistoryPoint

#: A streak continues while this share of the requests fails.
STREAK_PERCENT = 5
#: It ends after this many requests with a lower share, if they took at least `_SUSTAINED_S`.
_RECOVERY_REQUESTS = 30
#: On an idle site, it ends after this time without errors.
QUIET_S = 1800
#: A streak is a failure if it reaches all of these. Two short bursts have too few intervals.
_FAILING_PERCENT, _FAILING_ERRORS, _FAILING_INTERVALS, _SUSTAINED_S = 10, 20, 5, 60


@dataclass
class ErrorStreak:
    """The errors that continue until the present. It is built backwards from there."""

    since: int  # the start of its first interval; initially the present
    last_at: int = 0  # the start of its last interval with errors
    requests: int = 0
    errors: int = 0
    intervals: int = 0  # with errors

    def extend(self, points: Sequence[HistoryPoint], interval_s: int) -> bool:
        """Add earlier points, which are oldest first. Return whether the start was among them."""
        requests = errors = 0
        for point in reversed(points):
            at = point.at.seconds
            if point.is_paused or self.since - at - interval_s >= QUIET_S:
                return True
            if at >= self.since:
                continue
            requests, errors = requests + point.requests, errors + point.errors
            if point.errors and 100 * errors >= STREAK_PERCENT * requests:
                self.since, self.last_at = at, self.last_at or at
                self.requests += requests
                self.errors += errors
                self.intervals += 1
                requests = errors = 0
            elif requests >= _RECOVERY_REQUESTS and self.since - at >= _SUSTAINED_S:
                return True
        return False

    @property
    def error_percent(self) -> int:
        return round(100 * self.errors / max(self.requests, self.errors, 1))

    def is_failure(self, deployed_at: float) -> bool:
        """A deployment after the last error counts as the fix, also before the next request."""
        return (
            self.error_percent >= _FAILING_PERCENT
            and self.errors >= _FAILING_ERRORS
            and self.intervals >= _FAILING_INTERVALS
            and self.last_at >= max(self.since + _SUSTAINED_S, deployed_at)
        )


def deployment_name(event: HistoryEvent) -> str:
    return f"{'release' if event.kind == HistoryEvent.RELEASE else 'version'} {event.number}"


def failing_text(site: FailingSite) -> str:
    began = datetime.fromtimestamp(site.since.seconds, UTC)
    text = f"{site.error_percent}% of its requests fail with 5xx since {began:%Y-%m-%d %H:%M} UTC"
    if not site.HasField("deployment"):
        return text
    delay_s = site.since.seconds - site.deployment.at.seconds
    delay = age(delay_s) if delay_s >= _SUSTAINED_S else "right"
    return f"{text}, {delay} after {deployment_name(site.deployment)}"
