"""The interval at which a cell renews its registration and a brain renews its lock."""

#: With the usual lease of 10 s.
RENEW_EVERY_S = 3.0
#: In a large cluster, a longer lease reduces the load of the leader.
_LARGE_RENEW_EVERY_S = 10.0


def renew_after_s(ttl_s: float, *, is_large: bool = False) -> float:
    """So that two renewals may go unanswered before the lease is over, however short it is."""
    return min(_LARGE_RENEW_EVERY_S if is_large else RENEW_EVERY_S, ttl_s / 3)
