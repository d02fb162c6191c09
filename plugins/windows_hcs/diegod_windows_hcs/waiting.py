"""Waits in a thread, always with a timeout."""

import threading

from diegod.world import SystemClock

clock = SystemClock()


def pause(for_s: float) -> None:
    threading.Event().wait(for_s)


class ThreadDeadline:
    """The time by which an operation must finish."""

    def __init__(self, timeout_s: float | None) -> None:
        """Set the deadline `timeout_s` from now. None means no deadline."""
        self._until = None if timeout_s is None else clock.monotonic() + timeout_s

    def left_s(self, at_most_s: float) -> float:
        """Return the seconds left, up to `at_most_s`. Zero or less means that time is up."""
        if self._until is None:
            return at_most_s
        return min(at_most_s, self._until - clock.monotonic())

    @property
    def is_over(self) -> bool:
        return self.left_s(1.0) <= 0
