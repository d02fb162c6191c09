"""The containers' AppArmor profiles on a real kernel. `apparmor_checks.py` has the assertions."""

import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.needs import run_tool
from tests.packages.machines.installed import package_under_test, use_work_tree
from tests.vm.machine import Machine
from tests.vm.site import PATIENCE_S


@pytest.fixture(scope="module")
def machine(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Machine]:
    """A machine without a cluster. It mounts the package's files, because dpkg is slow there."""
    run_tool("vm.sh", "amd64")
    directory = tmp_path_factory.mktemp("apparmor")
    files, disk = directory / "files", directory / "opt"
    subprocess.run(["dpkg-deb", "--extract", package_under_test(), files], check=True)
    if os.environ.get("DIEGOD_TEST_WORK_TREE"):
        use_work_tree(files)
    subprocess.run(["mke2fs", "-q", "-t", "ext4", "-d", files / "opt", disk, "1G"], check=True)
    created = Machine(directory, (), disk)
    try:
        created.switch_on()
        created.run("mount -o ro /dev/vdb /opt").succeeded()
        yield created
    finally:
        created.cut_power()


@pytest.mark.parametrize(
    ("check", "runtime"),
    [
        ("confinement", "runc"),
        ("confinement", "crun"),
        ("privileges", "runc"),
        ("privileges", "crun"),
        ("host_changes", "runc"),
    ],
)
def test_each_apparmor_check_passes_with_each_runtime(
    machine: Machine, check: str, runtime: str
) -> None:
    machine.write("/root/checks.py", Path(__file__).with_name("apparmor_checks.py").read_text())
    command = f"/opt/diegod/bin/python3 /root/checks.py {check} {runtime}"
    machine.run(command, timeout_s=PATIENCE_S).succeeded()
