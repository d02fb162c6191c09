"""Finds the session that has blocked others for the longest time, for every engine.

A wait often times out before a minute has passed, so the time is measured across reports.
"""

from typing import Any

_Fields = dict[str, Any]


class BlockerTracker:
    def __init__(self) -> None:
        self._blocking_since: dict[int, float] = {}

    def measure(self, activity: _Fields, now: float) -> _Fields:
        """Return the fields `blocker` and `blocked_s` for an `ActivityReport`."""
        sessions = {each["pid"]: each for each in activity.get("sessions", ())}
        since = {pid: at for pid, at in self._blocking_since.items() if pid in sessions}
        blockers = {}
        for waiter in sessions.values():
            if waiter.get("waiting_s") and not waiter.get("is_advisory"):
                for pid in waiter.get("blocked_by") or [0]:
                    blocker = blockers[pid] = sessions.get(pid, {"pid": pid})
                    since[pid] = min(since.get(pid, now), now - waiter["waiting_s"])
                    if age_s := blocker.get("transaction_s"):  # earlier ones have no locks
                        since[pid] = max(since[pid], now - age_s)
        self._blocking_since = since
        if not blockers:
            return {}
        pid = min(blockers, key=lambda each: (since[each], bool(blockers[each].get("waiting_s"))))
        return {"blocker": blockers[pid], "blocked_s": round(now - since[pid])}
