"""Sums HAProxy's request counters per service. Pure.

HAProxy counts per backend, resets its counters when a new process replaces it, and reports the mean
duration of the last 1024 responses. A backend can be reassigned to another service.
"""

import csv
from collections.abc import Callable, Mapping
from dataclasses import dataclass

from diegod.models.network.traffic import RequestCounts

#: Of the backends alone: there may be thousands of servers.
COMMAND = "show stat -1 2 -1"


@dataclass(frozen=True)
class BackendCounts:
    requests: int
    failed: int
    mean_ms: float


def read_counts(said: str) -> Mapping[str, BackendCounts]:
    """Parse the response to `COMMAND`. Omits the backends that have had no request."""
    found = {}
    header, *lines = said.removeprefix("# ").splitlines() or [""]
    columns = header.split(",")
    total = columns.index("stot") if lines else 0
    used = (line for line in lines if line and line.split(",", total + 1)[total] != "0")
    for row in csv.DictReader(used, columns):
        is_http = row["mode"] == "http"
        failed = row["hrsp_5xx"] if is_http else row["econ"]
        mean_ms = int(row["ctime"] or 0) + int(row["rtime"] or 0) if is_http else 0
        found[row["pxname"]] = BackendCounts(int(row["stot"] or 0), int(failed or 0), mean_ms)
    return found


class ProxyTally:
    """Sums that only grow, whatever becomes of the processes that count."""

    def __init__(self) -> None:
        self._pid = 0
        self._last: Mapping[str, BackendCounts] = {}
        self.counts: dict[str, RequestCounts] = {}

    def take(
        self, pid: int, seen: Mapping[str, BackendCounts], owner: Callable[[str], str]
    ) -> None:
        """`owner`: whose a backend is now; "": nobody's."""
        before = self._last if pid == self._pid else {}
        self._pid, self._last = pid, seen
        for name, now in seen.items():
            known = before.get(name, BackendCounts(0, 0, 0))
            more = now.requests - known.requests
            if whose := owner(name) if more or now.failed != known.failed else "":
                gained = RequestCounts(more, now.failed - known.failed, more * now.mean_ms)
                self.counts[whose] = self.counts.get(whose, RequestCounts()) + gained
