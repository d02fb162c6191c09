"""Chooses the targets of each round of probes, and decides which failures are persistent.

A failure is confirmed after a number of rounds, not of seconds, so a paused or busy process raises
no false alarm.
"""

from collections.abc import Collection

ROUND_S = 4.0
#: These rounds outlast a cell's lease, and the automatic repairs that run every 10 s.
FAILURES_TO_CONFIRM = 4


class ProbeFailures:
    def __init__(self) -> None:
        self._failures: dict[str, int] = {}
        self._last = ""

    def choose(self, targets: Collection[str], count: int, first_after: str = "") -> list[str]:
        """Return the next `count` targets in round-robin order, plus up to `count` failing targets.

        A target is failing if its last probe failed. The failures of all other targets are
        forgotten, so that a target that is not probed again raises no alarm.
        """
        last = self._last or first_after
        chosen = sorted(targets, key=lambda each: (each <= last, each))[:count]
        self._last = chosen[-1] if chosen else ""
        failing = [each for each in self._failures if each in targets][:count]
        self._failures = {each: self._failures[each] for each in failing}
        return list(dict.fromkeys([*failing, *chosen]))

    def note(self, target: str, *, has_passed: bool) -> None:
        if has_passed:
            self._failures.pop(target, None)
        else:
            self._failures[target] = self._failures.get(target, 0) + 1

    def is_confirmed(self, target: str) -> bool:
        return self._failures.get(target, 0) >= FAILURES_TO_CONFIRM

    def confirmed(self) -> list[str]:
        return sorted(filter(self.is_confirmed, self._failures))
