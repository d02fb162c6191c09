"""A WireGuard interface is looked up in the process's own network namespace."""

import subprocess
import sys

import pytest

_CHECK = """
import subprocess
from pathlib import Path
from diegod.wireguard.link import WireguardLink, remove

link = WireguardLink("dgwg-test", Path("/nonexistent"), 1)
assert not link.is_up()
subprocess.run(["ip", "link", "add", "dgwg-test", "type", "bridge"], check=True)
assert link.is_up()
remove("dgwg-test")
assert not link.is_up()
"""


@pytest.mark.root
def test_an_interface_is_found_where_sysfs_shows_another_namespace() -> None:
    done = subprocess.run(["unshare", "--net", sys.executable, "-c", _CHECK], capture_output=True)
    assert done.returncode == 0, done.stderr.decode()
