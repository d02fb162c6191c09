"""Container limits and service restarts on a host with systemd and cgroup v2."""

import pytest

from tests import limit_checks
from tests.cluster.ledger import Database, Writer
from tests.vm.site import CELL_MEMORY_MB, PATIENCE_S, Site

#: The control group of each container of an LRP.
_GROUPS = "/sys/fs/cgroup/diegod/*/l-*"
_PIDS = f"cat {_GROUPS}/cgroup.procs | sort -n"


@pytest.fixture(scope="module", params=["crun", "runc"])
def runtime(vm: Site, request: pytest.FixtureRequest) -> str:
    settings = f'[backends.runc]\nruntime = "{request.param}"\n'
    vm.machine.write("/etc/diegod/conf.d/runtime.toml", settings)
    vm.machine.run("systemctl restart diegod-cell").succeeded()
    return str(request.param)


@pytest.mark.usefixtures("runtime")
def test_a_process_over_its_memory_limit_is_killed_and_reported(vm: Site) -> None:
    limit_checks.check_memory_limit(vm.run)


def test_a_container_cannot_exceed_its_process_limit(vm: Site, runtime: str) -> None:
    limit_checks.check_process_limit(vm.run, runtime)


def test_a_container_without_a_memory_limit_is_killed_at_the_limit_of_the_cell(
    vm: Site, database: Database
) -> None:
    """The database and the agent keep their processes."""
    others = f"{_PIDS}; systemctl show --value -p MainPID diegod-cell diegod-control"
    before = vm.machine.run(others).out
    limit_checks.check_cell_limit(vm.run, CELL_MEMORY_MB)
    assert vm.machine.run(others).out == before


@pytest.mark.usefixtures("runtime")
def test_a_granted_device_allows_only_its_permissions(vm: Site) -> None:
    limit_checks.check_device_permissions(vm.run, "one")


def test_containers_survive_restarts_of_host_services(vm: Site, database: Database) -> None:
    """A client writes continuously during the test."""
    before, client = vm.machine.run(_PIDS).out, Writer(database, PATIENCE_S)
    assert before
    with client.writing():
        client.more()
        vm.machine.run("systemctl restart diegod-cell").succeeded()
        client.more()
        vm.machine.run("systemctl restart nftables").succeeded()  # this flushes the ruleset
        vm.machine.run("systemctl daemon-reload").succeeded()
        client.more()
    assert vm.machine.run(_PIDS).out == before
    assert database.missing(client.acknowledged) == []
    limits = vm.machine.run(f"cat {_GROUPS}/memory.max").out.split()
    assert limits == [str(128 << 20)]


def test_the_control_plane_has_priority_over_the_containers(vm: Site, database: Database) -> None:
    def value(file: str) -> int:
        return int(vm.machine.run(f"cat /sys/fs/cgroup/{file}").succeeded().out)

    assert value("diegod.slice/cpu.weight") >= 10 * value("diegod/cpu.weight")
    assert value("diegod.slice/diegod-control.service/memory.min") > 0
    assert value("diegod.slice/memory.min") > 0
