"""The delay before a retry. `rpc/backoff.py` adds jitter for callers that fail together."""


def backoff_s(failures: int, first_s: float, longest_s: float) -> float:
    """Return `first_s`, doubled for each earlier failure, up to `longest_s`."""
    return min(longest_s, first_s * 2.0 ** min(failures, 64))
