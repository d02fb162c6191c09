"""The host's total memory, in MiB."""

import re
from pathlib import Path

import pytest

from diegod.process.host_memory import host_memory_mb


def test_host_memory_matches_proc_meminfo() -> None:
    total = re.search(r"MemTotal: +(\d+) kB", Path("/proc/meminfo").read_text())
    assert total is not None
    assert host_memory_mb() == pytest.approx(int(total[1]) // 1024, abs=1)
