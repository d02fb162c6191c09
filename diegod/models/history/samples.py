"""The values that nodes record, and the intervals in which they store them.

Every value is a sum or a maximum. Samples can therefore be merged across time, LRPs and machines in
any order, which is not possible with means or percentiles.
"""

from bisect import bisect_right
from collections import Counter
from collections.abc import Iterable
from math import ceil
from typing import NamedTuple, TypeAlias

from diegod.models import limits

Sample: TypeAlias = Counter[str]

SAMPLE_S = 10
RETENTION_S = limits.HISTORY_MS_MAX // 1000
#: How long intervals of each length are retained, in seconds.
RETENTION_BY_INTERVAL = {SAMPLE_S: 2 * 3600, 60: 36 * 3600, 600: RETENTION_S, 3600: RETENTION_S}
_POINTS_MAX = 400
#: A node has stored a sample this long after its interval.
_STORED_WITHIN_S = 2

#: The lower bounds of the histogram of response times. They name columns, so they cannot change.
BUCKETS_MS = (
    *(0, 1, 2, 3, 5, 7, 10, 15, 20, 30, 50, 70, 100, 150, 200, 300, 500, 700),
    *(1000, 1500, 2000, 3000, 5000, 7000, 10_000, 15_000, 20_000, 30_000, 60_000),
)
BUCKETS = tuple(f"from_{bound}_ms" for bound in BUCKETS_MS)

#: A column whose name starts with "max_" is a maximum. `running_s` is the time with an instance.
_USAGE = (
    *("running_s", "cpu_ms", "max_cpu_permille", "max_cpu_limit_permille"),
    *("memory_kb_s", "max_memory_kb", "max_memory_limit_kb", "max_disk_kb", "max_disk_limit_kb"),
)
CELL_COLUMNS = (*_USAGE, "restarts", "connections")
ROUTER_COLUMNS = (*_USAGE, "requests", "errors", "max_paused", "response_ms", *BUCKETS)


class SeriesKey(NamedTuple):
    """It includes the domain, because another domain can reuse the name of a removed LRP."""

    domain: str
    process_guid: str


MACHINE = SeriesKey("", "")


class HistoryPeriod(NamedTuple):
    since: int
    until: int
    interval_s: int

    @property
    def is_valid(self) -> bool:
        """`period_of` may add an interval at each end."""
        length_s_max = (_POINTS_MAX + 2) * self.interval_s
        return self.interval_s in RETENTION_BY_INTERVAL and self.until - self.since <= length_s_max


def period_of(since: float, until: float, now: float) -> HistoryPeriod:
    """Choose the shortest interval that is still retained, and extend the period to whole ones."""
    latest = int(now - _STORED_WITHIN_S) // SAMPLE_S * SAMPLE_S
    since = min(max(since, now - RETENTION_S), latest)
    until = max(since, min(until, latest))
    interval_s = next(
        length
        for length, retention_s in RETENTION_BY_INTERVAL.items()
        if since >= now - retention_s and until - since <= length * _POINTS_MAX
    )
    end = min(latest, ceil(until / interval_s) * interval_s)
    return HistoryPeriod(int(since) // interval_s * interval_s, end, interval_s)


def is_maximum(column: str) -> bool:
    return column.startswith("max_")


def merge_values(into: Sample, values: Iterable[tuple[str, int]]) -> None:
    for name, value in values:
        if value > 0:
            into[name] = max(into[name], value) if is_maximum(name) else into[name] + value


class CpuReading(NamedTuple):
    at_s: float  # exact, unlike the times of a sample
    used_ns: int

    def cores_since(self, earlier: "CpuReading") -> float:
        elapsed_s = self.at_s - earlier.at_s
        return (self.used_ns - earlier.used_ns) / 1e9 / elapsed_s if elapsed_s > 0 else 0.0


def usage_sample(elapsed_s: int, cores: float, memory_bytes: int) -> Sample:
    """Return the sample of an instance or a machine that used this many cores on average."""
    cpu_ms, memory_kb = round(max(0, cores) * elapsed_s * 1000), memory_bytes // 1024
    return Counter(
        running_s=elapsed_s,
        cpu_ms=cpu_ms,
        max_cpu_permille=ceil(cpu_ms / elapsed_s),
        memory_kb_s=memory_kb * elapsed_s,
        max_memory_kb=memory_kb,
    )


def add_responses(sample: Sample, duration_ms: int, count: int) -> None:
    sample[BUCKETS[bisect_right(BUCKETS_MS, duration_ms) - 1]] += count
    sample["response_ms"] += duration_ms * count


def percentile_ms(sample: Sample, share: float) -> float:
    """Interpolate within the bucket. The last one has no upper bound, so it reports its lower."""
    rank = share * sum(sample[name] for name in BUCKETS)
    for name, low, high in zip(BUCKETS, BUCKETS_MS, BUCKETS_MS[1:], strict=False):
        if 0 < rank <= sample[name]:
            return low + (high - low) * rank / sample[name]
        rank -= sample[name]
    return BUCKETS_MS[-1]
