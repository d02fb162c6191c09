"""Configures the C library's memory allocator for a long-running process."""

import asyncio
import ctypes
import os
import sys

_M_ARENA_MAX = -8
_RELEASE_EVERY_S = 30.0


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


async def release_free_memory(every_s: float = _RELEASE_EVERY_S) -> None:
    """Return the heap's free pages to the kernel at intervals, until this is cancelled.

    glibc shrinks the heap only at its end. So the buffers of a backup or a transfer stay resident
    for as long as any later allocation is in use.
    """
    if sys.platform != "linux":
        return
    trim = getattr(ctypes.CDLL(None), "malloc_trim", None)  # musl has none
    while trim:
        await asyncio.sleep(every_s)
        trim(ctypes.c_size_t(0))
