"""The checks of a machine before the installation."""

import asyncio
import socket

import pytest

from diegod.cli.remote.installer import MachineInstaller
from diegod.cli.remote.requirements import Requirement, unmet_requirements
from diegod.cli.remote.shell import MachineShell
from diegod.cli.terminal.errors import CliError
from diegod.config.schema import ROLES

NOW = 1_800_000_000
KVM64 = "fpu cx8 cmov mmx fxsr sse sse2 syscall nx lm pni cx16 hypervisor lahf_lm"
SMALL_SERVER = {
    "architecture": "amd64",
    "cpu_flags": f"{KVM64} ssse3 sse4_1 sse4_2 popcnt",
    "controllers": "cpuset cpu io memory pids",
    "memory_kb": str(850 << 10),
    "opt_free_kb": str(6000 << 10),
    "data_free_kb": str(6000 << 10),
    "listening_ports_hex": "0016 1F90",
    "time_s": str(NOW - 3),
}
RASPBERRY_PI = {"controllers": "cpuset cpu io pids", "cmdline_file": "/boot/firmware/cmdline.txt"}


def unmet(facts, roles=ROLES, *, has_package=False):
    return unmet_requirements(SMALL_SERVER | facts, roles, NOW, has_package=has_package)


@pytest.mark.parametrize(
    ("facts", "roles"),
    [
        ({}, ROLES),
        ({"architecture": "arm64", "cpu_flags": ""}, ROLES),
        ({"controllers": "blkio cpu,cpuacct memory pids"}, ROLES),
        ({"memory_kb": "", "opt_free_kb": "-", "time_s": ""}, ROLES),
        ({"listening_ports_hex": "0050", "is_configured": "1"}, ROLES),
        ({"opt_free_kb": "1000", "is_installed": "1"}, ROLES),
        ({"cpu_flags": KVM64, "listening_ports_hex": "0050", "memory_kb": "460000"}, ["cell"]),
        (RASPBERRY_PI, ["router"]),
    ],
)
def test_a_machine_that_can_run_its_roles_passes(facts, roles):
    assert unmet(facts, roles) == []


@pytest.mark.parametrize(
    ("facts", "kind", "text"),
    [
        ({"architecture": "armhf"}, "architecture", "Raspberry Pi OS (64-bit)"),
        (RASPBERRY_PI, "cgroups", '"cgroup_enable=memory" to the line in /boot/firmware/'),
        ({"cpu_flags": KVM64}, "cpu", '"host" instead of kvm64'),
        ({"memory_kb": "460000"}, "memory", "1 GB"),
        ({"opt_free_kb": "1500000"}, "disk", "/opt"),
        ({"data_free_kb": "0"}, "disk", "/var/lib/diegod"),
        ({"time_s": str(NOW + 8 * 3600)}, "clock", "ahead"),
        ({"time_s": str(NOW - 90)}, "clock", "behind"),
        ({"listening_ports_hex": "01BB 01BB"}, "ports", ":443"),
    ],
)
def test_each_failure_names_its_fix(facts, kind, text):
    (found,) = unmet(facts)
    assert found.kind == kind
    assert text in found.text


def test_a_package_can_have_any_architecture():
    assert unmet({"architecture": "ppc64el"}, has_package=True) == []


def test_all_failures_are_reported_and_can_be_ignored():
    warnings = []
    machine = MachineInstaller(MachineShell("m1"), warnings.append)
    with socket.create_server(("127.0.0.1", 0)) as server:
        asyncio.run(machine.describe())
        assert f"{server.getsockname()[1]:04X}" in machine.facts["listening_ports_hex"].split()
    assert all(int(machine.facts[each]) for each in ("memory_kb", "opt_free_kb", "data_free_kb"))
    assert int(machine.facts["data_size_kb"]) > int(machine.facts["data_free_kb"])
    faults = {"cpu_flags": KVM64, "memory_kb": "1"}
    machine.facts = SMALL_SERVER | faults | {"time_s": machine.facts["time_s"]}
    with pytest.raises(CliError, match=r"--ignore cpu --ignore memory$"):
        machine.check_requirements(ROLES, [], [])
    machine.check_requirements(ROLES, [], [Requirement.CPU, Requirement.MEMORY])
    machine.facts["is_configured"] = "1"
    machine.check_requirements(ROLES, [], [])
    assert len(warnings) == 4
