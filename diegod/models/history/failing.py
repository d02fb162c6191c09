"""Decides from an LRP's history whether its site is failing, and since when."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from itertools import pairwise
from typing import NamedTuple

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
#: At the error rate of a failure, a run of successes below this probability is not part of it.
_IMPROBABLE = 0.01


class _ErrorInterval(NamedTuple):
    since: int
    until: int
    errors: int
    requests: int
    later_successes: int  # the requests between it and the next interval with errors


@dataclass
class ErrorStreak:
    """The errors that continue until the present. It is built backwards from there."""

    now: int
    intervals: list[_ErrorInterval] = field(default_factory=list)  # with errors, newest first

    @property
    def since(self) -> int:
        return self.intervals[-1].since if self.intervals else self.now

    def extend(self, points: Sequence[HistoryPoint], interval_s: int) -> bool:
        """Add earlier points, which are oldest first. Return whether the start was among them."""
        requests = errors = 0
        for point in reversed(points):
            at = point.at.seconds
            if point.is_paused or self.since - at - interval_s >= QUIET_S:
                return True
            if at + interval_s > self.since:  # the shorter intervals are more exact
                continue
            successes = requests - errors
            requests, errors = requests + point.requests, errors + point.errors
            if point.errors and 100 * errors >= STREAK_PERCENT * requests:
                own = requests - successes
                self.intervals.append(_ErrorInterval(at, at + interval_s, errors, own, successes))
                requests = errors = 0
            elif requests >= _RECOVERY_REQUESTS and self.since - at >= _SUSTAINED_S:
                return True
        return False

    def drop_stray_errors(self, deployed_at: Sequence[int]) -> None:
        """Drop the first errors if they are few, and ended before the others began.

        A quiet site has too few requests for a recovery, so `extend` joins such errors.
        """
        oldest_first, start = self.intervals[::-1], 0
        for number, (earlier, later) in enumerate(pairwise(oldest_first), start=1):
            if number - start >= _FAILING_INTERVALS:
                break
            gap_s = later.since - earlier.until
            is_redeployed = gap_s > 0 and any(earlier.until <= x < later.until for x in deployed_at)
            chance = (1 - _error_share(oldest_first[number:])) ** earlier.later_successes
            if is_redeployed or (gap_s >= _SUSTAINED_S and chance < _IMPROBABLE):
                start = number
        self.intervals = oldest_first[start:][::-1]

    @property
    def error_percent(self) -> int:
        return round(100 * _error_share(self.intervals))

    def is_failure(self, deployed_at: float) -> bool:
        """A deployment after the last error counts as the fix, also before the next request."""
        return (
            self.error_percent >= _FAILING_PERCENT
            and sum(each.errors for each in self.intervals) >= _FAILING_ERRORS
            and len(self.intervals) >= _FAILING_INTERVALS
            and self.intervals[0].since >= max(self.since + _SUSTAINED_S, deployed_at)
        )


def _error_share(intervals: Sequence[_ErrorInterval]) -> float:
    errors = sum(each.errors for each in intervals)
    return errors / max(sum(x.requests + x.later_successes for x in intervals), errors, 1)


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
