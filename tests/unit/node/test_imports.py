"""The modules that a cell and `diegod port-forward` import exist on Windows too."""

import subprocess
import sys

import pytest

pytestmark = pytest.mark.integration

#: Modules that Python lacks on Windows.
_LACKING = ("fcntl", "grp", "pty", "pwd", "resource", "termios", "tty")
_LOADING = f"""
import subprocess, sys  # the first decides by msvcrt where it is
for name in {_LACKING}:
    sys.modules[name] = None
sys.modules["msvcrt"] = sys
import diegod.node.roles.cell, diegod.node.supervisor.run
import diegod.cli.container_access.port_forward, diegod.deploy.forwarding.relay
import diegod.cli.route.logs, diegod.client, diegod.cli.app
"""


def test_a_cell_loads_nothing_that_windows_lacks() -> None:
    done = subprocess.run(
        [sys.executable, "-c", _LOADING], capture_output=True, text=True, check=False
    )
    assert (done.returncode, done.stderr) == (0, "")
