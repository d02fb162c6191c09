"""Connectivity between containers, on two docker cells and one that prefers runc to docker."""

import tempfile
from contextlib import ExitStack
from pathlib import Path

import pytest
from plugins.docker.tests.dockerd import Dockerd
from tests.cluster import ready_program
from tests.cluster.idle_workloads import Workload, start_idle
from tests.cluster.machines import machines
from tests.cluster.reachability_table import (
    LONG_LEASES,
    ReachabilityTable,
    check_outages,
    check_policies,
    reachability_table,
)
from tests.cluster.site_on_machines import site_on
from tests.cluster.terminal import new_terminal
from tests.cluster.waiting import until
from tests.namespaces import Namespace, source_seen

pytestmark = [pytest.mark.docker, pytest.mark.root, pytest.mark.cluster]


@pytest.mark.timeout(600)
def test_network_policies_hold_across_docker_and_runc_cells(tmp_path: Path, busybox: Path) -> None:
    with ExitStack() as stack:
        stack.callback(ready_program.close)
        hosts = stack.enter_context(machines(3))
        for machine in hosts:
            engine = Dockerd(Path(tempfile.mkdtemp(prefix="diegod-docker-")), machine.pid)
            stack.callback(engine.remove)
            machine.run("sh", "-c", "echo 0 > /proc/sys/net/ipv4/ip_forward")
            engine.start()
            assert "-P FORWARD DROP" in machine.run("iptables", "-S", "FORWARD")
        docker = {"cell": {"backends": ["docker"]}}
        both = {
            "cell": {"backends": ["runc", "docker"]},
            "backends.docker.preloaded": {"other": str(busybox)},
        }
        settings = {"cell-1": docker, "cell-2": docker, "cell-3": both, **LONG_LEASES}
        site = stack.enter_context(site_on(new_terminal(tmp_path / "home"), hosts, settings))
        table = stack.enter_context(reachability_table(site))
        check_policies(table)
        _check_both_backends_of_one_cell(table)
        check_outages(table)


def _check_both_backends_of_one_cell(table: ReachabilityTable) -> None:
    workload = Workload("news", "writer", "cell-3", spec={"rootfs": "preloaded:other"})
    [in_docker] = start_idle(table.site, [workload]).values()
    in_runc = table.container("news/reader")

    def are_connected() -> bool:
        return all(
            source_seen(Namespace(client.pid), (server.address, 7), Namespace(server.pid), 7)
            == client.address
            for client, server in ((in_docker, in_runc), (in_runc, in_docker))
        )

    until("the containers of both backends reach each other", are_connected, 45)
