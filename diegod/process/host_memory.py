"""Reads the size of this host's memory."""

import ctypes
import os
from contextlib import suppress
from pathlib import Path
from typing import Any

_MIB = 1024 * 1024


def host_memory_mb() -> int:
    # In an LXC container, only this file has the container's size. Its first line is MemTotal.
    with suppress(OSError):
        return int(Path("/proc/meminfo").read_text().split()[1]) // 1024
    if hasattr(os, "sysconf"):
        return os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") // _MIB
    windows: Any = ctypes
    # MEMORYSTATUSEX has two 32-bit fields (the first is its own size), then seven 64-bit fields.
    status = (ctypes.c_uint64 * 8)(ctypes.sizeof(ctypes.c_uint64) * 8)
    if not windows.windll.kernel32.GlobalMemoryStatusEx(status):
        raise windows.WinError()
    return int(status[1]) // _MIB
