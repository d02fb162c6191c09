"""The request counters that proxies collect for a service."""

from dataclasses import dataclass


@dataclass(frozen=True)
class RequestCounts:
    """The request counters of a proxy, since it was first polled.

    For plain TCP, a connection counts as a request, and the response time is unknown.
    """

    requests: int = 0
    failed: int = 0
    answered_ms: float = 0.0  # the total response time, from each request's arrival at the instance

    def __add__(self, other: "RequestCounts") -> "RequestCounts":
        return RequestCounts(
            self.requests + other.requests,
            self.failed + other.failed,
            self.answered_ms + other.answered_ms,
        )

    def __sub__(self, other: "RequestCounts") -> "RequestCounts":
        return RequestCounts(
            self.requests - other.requests,
            self.failed - other.failed,
            self.answered_ms - other.answered_ms,
        )
