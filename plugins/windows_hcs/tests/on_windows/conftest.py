"""Tests that need Windows. `make test SUITE=windows` runs them under Wine, with mock services.

On a Windows host with real services, set `DIEGOD_TEST_IMAGE` to the directory of an image that has
the usual busybox commands. Tests that need the mock services are skipped there.
"""

import ctypes
import sys

import pytest

if sys.platform != "win32":
    collect_ignore_glob = ["test_*.py"]
else:
    pytest.register_assert_rewrite("diegod.testing")
    if not hasattr(ctypes.WinDLL("computecore.dll"), "StandinOpenHandles"):
        collect_ignore_glob = ["test_misbehaviour.py"]
