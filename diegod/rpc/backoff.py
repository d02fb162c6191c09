"""Exponential backoff with jitter, so that callers who failed together do not retry together."""

from diegod.world import Ids


class RetryDelays:
    def __init__(self, ids: Ids, first_s: float, longest_s: float) -> None:
        self._ids = ids
        self._first_s = self._limit_s = first_s
        self._longest_s = longest_s

    def next_s(self) -> float:
        delay_s = self._ids.uniform(0.5, 1.0) * self._limit_s
        self._limit_s = min(2 * self._limit_s, self._longest_s)
        return delay_s

    def reset(self) -> None:
        self._limit_s = self._first_s
