"""A WireGuard interface is looked up in the process's own network namespace."""

import subprocess
import sys

import pytest

from diegod.wireguard import link
from diegod.world.background import find_program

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


def test_a_hanging_command_is_killed_and_reported(tmp_path, monkeypatch):
    program = tmp_path / "wg"
    program.write_text("#!/bin/sh\nexec sleep 600\n")
    program.chmod(0o755)
    monkeypatch.setattr(link, "_program", lambda _: str(program))
    monkeypatch.setattr(link, "_TIMEOUT_S", 0.1)
    with pytest.raises(link.WireguardError, match=r"wg did not finish within 0\.1 s"):
        link.WireguardLink("dgwg-test", tmp_path, 1).greet([])


@pytest.mark.skipif(not find_program("wg"), reason="needs wg")
def test_the_public_key_is_the_one_that_wg_derives(tmp_path):
    public = link.WireguardLink("dgwg-test", tmp_path, 1).public_key()
    private = (tmp_path / "wireguard.key").read_text()
    derived = subprocess.run(["wg", "pubkey"], input=private, capture_output=True, text=True)
    assert derived.stdout.strip() == public


def test_a_damaged_key_is_reported(tmp_path):
    (tmp_path / "wireguard.key").write_text("damaged")
    with pytest.raises(link.WireguardError, match=r"wireguard\.key is not a key"):
        link.WireguardLink("dgwg-test", tmp_path, 1).public_key()
