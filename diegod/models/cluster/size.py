"""Intervals and timeouts that grow with the cluster, to reduce load at the cost of latency.

In a small cluster, every message is sent immediately, and cells poll. With hundreds of cells, both
would overload the BBS.
"""

#: A cluster with more present cells than this is large.
SMALL_CLUSTER_CELLS = 32
_PROGRESS_MARKS_PER_S = 16
_PROGRESS_S_MAX = 30.0
_RETRIES_PER_S = 50
_CELLS_PER_TIMEOUT, _TIMEOUT_FACTOR_MAX = 200, 4
_RETRY_SPREAD_S_MAX = 20.0
#: In a large cluster, cells retry their urgent requests at a random point within this time.
RECONNECT_SPREAD_S = 2.0
_RENEWAL_GATHER_S = 0.25
_REPORT_GATHER_S = 0.1


def is_large(cells: int) -> bool:
    return cells > SMALL_CLUSTER_CELLS


def progress_interval_s(shortest_s: float, streams: int) -> float:
    """Return the interval between the messages that report the current revision on an idle stream.

    `streams` is the number of watch streams that the BBS member serves.
    """
    if not is_large(streams):
        return shortest_s
    return max(shortest_s, min(_PROGRESS_S_MAX, streams / _PROGRESS_MARKS_PER_S))


def timeout_factor(cells: int) -> int:
    """Return the multiplier for the timeouts between BBS members, which grows with the cluster.

    A needless leader election makes every cell reconnect, and that load can cause the next
    election.
    """
    return min(_TIMEOUT_FACTOR_MAX, 1 + cells // _CELLS_PER_TIMEOUT)


def retry_spread_s(cells: int) -> float:
    """Return the time over which the cells spread the retries of a request that is not urgent."""
    return min(_RETRY_SPREAD_S_MAX, cells / _RETRIES_PER_S) if is_large(cells) else 0.0


def report_gather_s(cells: int) -> float:
    """Return how long a cell's report may be delayed, so that reports share a Raft log entry."""
    return _REPORT_GATHER_S if is_large(cells) else 0.0


def renewal_gather_s(cells: int, ttl_s: float) -> float:
    """Return how long a lease renewal may be delayed, so that renewals are confirmed in a batch."""
    return min(_RENEWAL_GATHER_S, ttl_s / 40) if is_large(cells) else 0.0
