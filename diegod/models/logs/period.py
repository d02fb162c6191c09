"""The period for which logs are read."""

from dataclasses import dataclass

from diegod.models.timestamps import NS_PER_S, nanoseconds, set_stamp
from diegod.v1.stream_pb2 import ListLogsRequest, ReadLogsRequest

_LATEST_S = 253_402_300_799  # the last second that a protobuf timestamp can represent
_LATEST_NS = _LATEST_S * NS_PER_S


@dataclass(frozen=True)
class LogPeriod:
    """Unix times. Both bounds are inclusive."""

    since_ns: int = 0
    until_ns: int = _LATEST_NS

    @classmethod
    def between(cls, since: float | None, until: float | None) -> "LogPeriod":
        """Convert Unix seconds, where None is no bound. Raises ValueError for NaN."""
        # A float has no nanoseconds, so `until` includes the rest of its microsecond.
        return cls(
            _rounded_ns(since or 0), _LATEST_NS if until is None else _rounded_ns(until) + 999
        )

    @classmethod
    def from_request(cls, request: ReadLogsRequest | ListLogsRequest) -> "LogPeriod":
        until_ns = nanoseconds(request.until) if request.HasField("until") else _LATEST_NS
        return cls(nanoseconds(request.since), until_ns)

    def copy_to(self, request: ReadLogsRequest | ListLogsRequest) -> None:
        if self.since_ns:
            set_stamp(request.since, self.since_ns)
        if self.until_ns < _LATEST_NS:
            set_stamp(request.until, self.until_ns)

    def includes(self, at_ns: int) -> bool:
        return self.since_ns <= at_ns <= self.until_ns

    def overlaps(self, first_ns: int, last_ns: int = _LATEST_NS) -> bool:
        return first_ns <= self.until_ns and last_ns >= self.since_ns


ALL_TIME = LogPeriod()


def _rounded_ns(at: float) -> int:
    return round(min(max(at, 0), _LATEST_S) * 1_000_000) * 1000
