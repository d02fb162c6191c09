"""The interval at which a cell renews its registration and a brain renews its lock."""

#: The interval for the default lease of 10 s.
RENEW_EVERY_S = 3.0
#: In a large cluster, a longer lease reduces the load of the leader.
_LARGE_RENEW_EVERY_S = 10.0


def renew_after_s(ttl_s: float, *, is_large: bool = False) -> float:
    """Return the renewal interval.

    The interval is at most a third of the TTL, so that the lease survives a failed renewal.
    """
    return min(_LARGE_RENEW_EVERY_S if is_large else RENEW_EVERY_S, ttl_s / 3)
