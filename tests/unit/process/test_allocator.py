"""Threads share one arena, and free memory returns to the kernel."""

import platform
import subprocess
import sys

import pytest

PROGRAM = """
import ctypes, threading
from diegod.process.allocator import use_one_arena

use_one_arena()
all_started = threading.Barrier(4)
for _ in range(3):
    threading.Thread(target=lambda: (bytearray(10_000), all_started.wait())).start()
all_started.wait()
ctypes.CDLL(None).malloc_stats()
"""

FRAGMENTING_PROGRAM = """
import asyncio, ctypes, mmap
from diegod.process.allocator import release_free_memory

def is_resident(address):
    page, state = ctypes.c_void_p(address - address % mmap.PAGESIZE), ctypes.c_ubyte()
    assert ctypes.CDLL(None).mincore(page, ctypes.c_size_t(1), ctypes.byref(state)) == 0
    return bool(state.value & 1)

async def main():
    buffers = [b"x" * 100_000 for _ in range(100)]
    address = id(buffers[50])
    del buffers[:-1]
    print(is_resident(address))
    releasing = asyncio.create_task(release_free_memory(every_s=0))
    await asyncio.wait([releasing], timeout=0.1)
    await asyncio.wait([releasing], timeout=0.01)  # also if the first wait has expired at once
    print(is_resident(address))

asyncio.run(main())
"""

pytestmark = pytest.mark.skipif(platform.libc_ver()[0] != "glibc", reason="needs glibc")


@pytest.mark.parametrize(("environment", "arenas"), [({}, 1), ({"MALLOC_ARENA_MAX": "3"}, 3)])
def test_threads_share_one_arena_unless_the_operator_sets_a_number(environment, arenas):
    result = subprocess.run(
        [sys.executable, "-c", PROGRAM], env=environment, capture_output=True, text=True, check=True
    )
    assert result.stderr.count("Arena ") == arenas


def test_free_memory_below_a_buffer_in_use_is_released():
    output = subprocess.check_output([sys.executable, "-c", FRAGMENTING_PROGRAM], text=True)
    assert output.split() == ["True", "False"]


def test_cycles_are_collected_without_new_allocations():
    program = FRAGMENTING_PROGRAM.replace(
        "del buffers[:-1]", "cycle = buffers[:-1]; cycle.append(cycle); del cycle, buffers[:-1]"
    )
    output = subprocess.check_output([sys.executable, "-c", program], text=True)
    assert output.split() == ["True", "False"]
