"""The recent load of one LRP, since its number of instances or its policy last changed.

Only the active brain holds the history, in memory. An LRP is scaled up only if its history covers
the policy's scale-up window, and down only if it covers the scale-down window. So the brain waits
after it takes over, and after each change of the instance count.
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
        """Return the median load of the last `window_s` seconds, capped at the latest load."""
        loads = self._within(window_s)
        return min(median_low(each.low for each in loads), loads[-1].low)

    def peak(self, window_s: float) -> float:
        """Return the highest load of the last `window_s` seconds. Missing metrics are estimated."""
        return max(each.high for each in self._within(window_s))

    def _within(self, window_s: float) -> list[_Load]:
        """Return the samples of the last `window_s` seconds.

        The window is extended by half a sampling interval, because samples are slightly more than
        `SAMPLE_EVERY_S` apart.
        """
        oldest = self._loads[-1].at - window_s - SAMPLE_EVERY_S / 2
        return [each for each in self._loads if each.at >= oldest]
