"""Configures the C library's memory allocator for a long-running process."""

import ctypes
import os
import sys

_M_ARENA_MAX = -8


def use_one_arena() -> None:
    """Make all threads share one heap. Call this before the first thread starts.

    glibc gives each thread an arena, up to eight per core, and each arena retains its own peak.
    gRPC and asyncio move work between threads, so the sum of those peaks rises for hours.
    Setting MALLOC_ARENA_MAX would affect only child processes, but an operator's value applies.
    """
    if sys.platform != "linux" or "MALLOC_ARENA_MAX" in os.environ:
        return
    if mallopt := getattr(ctypes.CDLL(None), "mallopt", None):  # musl has none
        mallopt(_M_ARENA_MAX, 1)
