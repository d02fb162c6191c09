"""Exponential backoff with jitter, so that callers who failed together do not retry together."""

from diegod.models.backoff import backoff_s
from diegod.world import Ids


class RetryDelays:
    def __init__(self, ids: Ids, first_s: float, longest_s: float) -> None:
        self._ids = ids
        self._first_s = first_s
        self._longest_s = longest_s
        self._failures = 0

    def next_s(self) -> float:
        limit_s = backoff_s(self._failures, self._first_s, self._longest_s)
        self._failures += 1
        return self._ids.uniform(0.5, 1.0) * limit_s

    def reset(self) -> None:
        self._failures = 0
