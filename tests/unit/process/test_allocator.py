"""Threads share one arena, according to glibc's own statistics."""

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


@pytest.mark.skipif(platform.libc_ver()[0] != "glibc", reason="needs glibc")
@pytest.mark.parametrize(("environment", "arenas"), [({}, 1), ({"MALLOC_ARENA_MAX": "3"}, 3)])
def test_threads_share_one_arena_unless_the_operator_sets_a_number(environment, arenas):
    result = subprocess.run(
        [sys.executable, "-c", PROGRAM], env=environment, capture_output=True, text=True, check=True
    )
    assert result.stderr.count("Arena ") == arenas
