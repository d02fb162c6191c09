"""Tests that need Windows. `make test-windows` runs them under Wine, with the stand-in beside them.

On a Windows host with its real services, `DIEGOD_TEST_IMAGE` names the folder of an image that has
busybox's usual programs; what only the stand-in can do is left out there.

`DIEGOD_TEST_PART=2/6` runs the second of six parts of all tests: a container there takes seconds.
"""

import ctypes
import os
import sys
from zlib import crc32

import pytest

pytest.register_assert_rewrite("diegod.testing")

if sys.platform != "win32":
    collect_ignore_glob = ["test_*.py"]
elif not hasattr(ctypes.WinDLL("computecore.dll"), "StandinOpenHandles"):
    collect_ignore_glob = ["test_misbehaviour.py"]


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    part = os.environ.get("DIEGOD_TEST_PART")
    # pytest hands this hook all tests of a run, also those of other folders.
    if sys.platform != "win32" or not part:
        return
    number, _, count = part.partition("/")
    others = [item for item in items if crc32(item.nodeid.encode()) % int(count) != int(number) - 1]
    config.hook.pytest_deselected(items=others)
    items[:] = [item for item in items if item not in others]
