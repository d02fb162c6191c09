"""The recent load of one LRP, since its number of instances or its policy last changed.

Only the active brain holds it, in memory. A history that covers less than a window permits no step
in that direction. So a new brain waits, and so does every brain after each step.
"""

from collections import deque
from statistics import median_low
from typing import NamedTuple

from diegod.scheduler.core.autoscaling.samples import LoadSample
from diegod.v1.record_pb2 import DesiredLrp

SAMPLE_EVERY_S = 5.0
#: After a longer gap, as when the brain was suspended, the load in between is unknown.
_GAP_S_MAX = 4 * SAMPLE_EVERY_S


class _Load(NamedTuple):
    at: float
    low: float
    high: float


class LoadHistory:
    def __init__(self) -> None:
        self.since = 0.0
        self._basis: object = None
        self._loads: deque[_Load] = deque()

    def add(self, desired: DesiredLrp, sample: LoadSample, now: float) -> None:
        policy = desired.autoscale
        basis = (desired.instances, desired.scaled_revision, policy)
        if basis != self._basis or now - self._loads[-1].at > _GAP_S_MAX:
            self.since, self._basis = now, basis
            self._loads.clear()
        self._loads.append(_Load(now, sample.low, sample.high))
        oldest = now - max(policy.scale_up_window_ms, policy.scale_down_window_ms) / 1000
        while self._loads[0].at < oldest - SAMPLE_EVERY_S:
            self._loads.popleft()

    def sustained(self, window_s: float) -> float:
        """Return the load that was reached for most of the window, and still is."""
        loads = self._within(window_s)
        return min(median_low(each.low for each in loads), loads[-1].low)

    def peak(self, window_s: float) -> float:
        """Return the highest load that the window may have had."""
        return max(each.high for each in self._within(window_s))

    def _within(self, window_s: float) -> list[_Load]:
        """Samples are slightly more than `SAMPLE_EVERY_S` apart, so this allows for half a step."""
        oldest = self._loads[-1].at - window_s - SAMPLE_EVERY_S / 2
        return [each for each in self._loads if each.at >= oldest]
