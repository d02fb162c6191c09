"""Schedules an instance's status check and computes its health, by Docker's rules.

The first probe runs one interval after the start, or one start interval if there is a start period.
Earlier probes would find, for example, the temporary server of a database's first initialization.
One success makes the instance healthy, and `retries` consecutive failures make it unhealthy.
Failures in the start period are ignored until a probe has passed.

An update waits for the result. So while an instance is starting, a long interval is filled with
extra probes, whose failures are ignored.
"""

from diegod.cellruntime.core.image_config import ImageConfig, ImageHealthCheck
from diegod.models.limits import CHECK_INTERVAL_MS_MIN
from diegod.v1.definition_pb2 import Check, StatusCheck
from diegod.v1.record_pb2 import ActualLrp

_DOCKER_DEFAULTS = StatusCheck(
    interval_ms=30_000, timeout_ms=30_000, retries=3, start_interval_ms=5000
)
_EXTRA_PROBE_S = 30.0


def effective_check(defined: StatusCheck, image: ImageConfig) -> StatusCheck | None:
    """Complete a check from the image and the defaults. Return None if there is nothing to run."""
    check = StatusCheck()
    of_image = _of_image(image.health_check or ImageHealthCheck(()))
    for layer in (_DOCKER_DEFAULTS, of_image, defined):
        if layer.command:
            del check.command[:]
        check.MergeFrom(layer)
    check.interval_ms = max(check.interval_ms, CHECK_INTERVAL_MS_MIN)
    check.start_interval_ms = max(check.start_interval_ms, CHECK_INTERVAL_MS_MIN)
    return check if check.command and not check.disabled else None


def _of_image(given: ImageHealthCheck) -> StatusCheck:
    return StatusCheck(
        command=given.argv,
        interval_ms=round(given.interval_s * 1000),
        timeout_ms=round(given.timeout_s * 1000),
        retries=min(given.retries, 2**32 - 1),
        start_period_ms=round(given.start_period_s * 1000),
        start_interval_ms=round(given.start_interval_s * 1000),
    )


def probe_of(check: StatusCheck) -> Check:
    probe = Check(timeout_ms=check.timeout_ms)
    probe.command_check.path = check.command[0]
    probe.command_check.args.extend(check.command[1:])
    return probe


class StatusMonitor:
    """The status check of one container. `due_at` is None while a probe is running."""

    def __init__(self, check: StatusCheck, started_at: float, row: ActualLrp, now: float) -> None:
        """`row` has the health that an earlier run of the agent reported, if any."""
        self._check = check
        self._start_period_ends_at = started_at + check.start_period_ms / 1000
        self._failures = 0
        self._is_failure_ignored = False
        self.health = row.health or ActualLrp.STARTING
        self.reason = row.health_reason
        self.due_at: float | None = None
        self._regular_at = started_at + self._interval_s(started_at)
        self._schedule(now)

    def take_due(self, now: float) -> bool:
        """Return whether a probe must run now. `on_result` receives its result."""
        if self.due_at is None or now < self.due_at:
            return False
        self.due_at = None
        self._is_failure_ignored = now < self._regular_at or self._is_in_start_period(now)
        return True

    def on_result(self, problem: str, now: float) -> None:
        if not problem:
            self.health, self.reason, self._failures = ActualLrp.HEALTHY, "", 0
        elif not self._is_failure_ignored:
            self._failures += 1
            if self._failures >= self._check.retries:
                self.health, self.reason = ActualLrp.UNHEALTHY, problem
        if not problem or now >= self._regular_at:
            self._regular_at = now + self._interval_s(now)
        self._schedule(now)

    def _schedule(self, now: float) -> None:
        self.due_at = self._regular_at
        if self.health == ActualLrp.STARTING:
            self.due_at = min(self._regular_at, now + _EXTRA_PROBE_S)

    def _is_in_start_period(self, now: float) -> bool:
        return self.health == ActualLrp.STARTING and now < self._start_period_ends_at

    def _interval_s(self, now: float) -> float:
        check = self._check
        is_early = self._is_in_start_period(now)
        return (check.start_interval_ms if is_early else check.interval_ms) / 1000
