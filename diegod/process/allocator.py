"""Limits the unused memory that a long-running process retains."""

import asyncio
import ctypes
import gc
import os
import sys

_M_ARENA_MAX = -8
_RELEASE_EVERY_S = 30.0
#: About twice an idle role's. A larger process would pause for too long in each collection.
_SMALL_HEAP_BLOCKS = 600_000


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
    """Return unused memory to the kernel at intervals, until this is cancelled.

    Python starts a full collection after a number of allocations, which takes hours in a quiet
    role. glibc shrinks the heap only at its end, so the buffers of a backup or a transfer stay
    resident for as long as any later allocation is in use.
    """
    is_linux = sys.platform == "linux"
    trim = is_linux and getattr(ctypes.CDLL(None), "malloc_trim", None)  # musl has none
    while True:
        await asyncio.sleep(every_s)
        if sys.getallocatedblocks() < _SMALL_HEAP_BLOCKS:
            gc.collect()
        if trim:
            trim(ctypes.c_size_t(0))
