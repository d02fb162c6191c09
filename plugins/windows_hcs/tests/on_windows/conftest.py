"""Tests that need Windows. `make test SUITE=windows` runs them under Wine, with mock services.

On a Windows host with its real services, `DIEGOD_TEST_IMAGE` names the folder of an image that has
busybox's usual programs; what only the stand-in can do is left out there.
"""

import ctypes
import sys

import pytest

pytest.register_assert_rewrite("diegod.testing")

if sys.platform != "win32":
    collect_ignore_glob = ["test_*.py"]
elif not hasattr(ctypes.WinDLL("computecore.dll"), "StandinOpenHandles"):
    collect_ignore_glob = ["test_misbehaviour.py"]
