"""A cell whose network namespace is not the one that /sys and /run belong to."""

import json
import subprocess
import sys
from pathlib import Path

import pytest
from diegod.oci.network import netlink

pytestmark = pytest.mark.root


def test_backend_in_a_network_namespace_uses_that_namespaces_interfaces(
    busybox: Path, run_dir: Path, tmp_path: Path
) -> None:
    script = Path(__file__).with_name("in_namespace.py")
    command = ["unshare", "--net", sys.executable, script, busybox, run_dir, tmp_path]
    done = subprocess.run(command, stdout=subprocess.PIPE, check=True, timeout=100)
    assert json.loads(done.stdout) == {
        "restored": "",
        "uplinks": ["uplink"],
        "shares ip_forward": False,
        "mtu": "1400",
        "has bridge": True,
    }


def test_netlink_finds_the_devices_that_sysfs_has() -> None:
    devices = {path.parent.name for path in Path("/sys/class/net").glob("*/device")}
    with netlink.Netlink() as kernel:
        assert {link.name for link in kernel.links() if link.is_device} == devices
        assert kernel.mtu("lo") == int(Path("/sys/class/net/lo/mtu").read_text())
    assert not netlink.has_link("no-such-link")
    assert not netlink.has_link("")
