"""Follows the manual to a cluster on three machines, and then reboots one and loses another."""

import json
from contextlib import ExitStack
from random import Random

import pytest

from tests.cluster.waiting import until
from tests.packages.pages import follow
from tests.repo import tree
from tests.stress.failover.cluster import MACHINES, DatabaseCluster
from tests.stress.failover.databases import SQLITE
from tests.stress.failover.faults import FAULTS
from tests.stress.failover.trials import TrialRunner
from tests.stress.postgres.database import NAME, ReplicatedDatabase

pytestmark = [pytest.mark.root, pytest.mark.cluster]

PAGE = "docs/howto/three-machines.md"
WEB = "diegod lrp run web -n 3 --port 8080 --check http:8080 -- httpd -f -p 8080 -h /www"
REQUESTS = "for i in 0 1 2; do wget -qO- http://$i.web.internal:8080; done"


@pytest.fixture(scope="module")
def site(module_site):
    for number in (1, 2, 3):
        module_site.boot(f"m{number}", number, data_mb=5000)
    follow(module_site, PAGE, "## Create the cluster")
    assert "3 PRESENT" in follow(module_site, PAGE, "## Add more machines")[-1]
    return module_site


@pytest.mark.ci
def test_a_cluster_from_packages_runs_a_service_that_survives_a_reboot(site):
    m1, m2 = site.hosts["m1"], site.hosts["m2"]
    services = (tree.ROOT / "docs/howto/services.md").read_text()
    run, request = services.partition("```sh\n")[2].partition("```")[0].strip().splitlines()
    m1.run(run)
    assert "<h1>web/" in m1.run(request).stdout

    slow_to_stop = "trap 'sleep 4; exit' TERM; echo ready; sleep 1000 & wait"
    task = m1.run(f'diegod task run --detach --on m2 -- sh -c "{slow_to_stop}"').stdout.strip()
    logs = f"diegod logs {task}"
    until("the task runs", lambda: "ready" in m1.run(logs, check=False).stdout, 60)
    m2.shut_down()
    # The cell has waited for the container, and reported its exit.
    assert "HOST_SHUT_DOWN" in m1.run(f"diegod task show {task} -o json").stdout
    m2 = site.boot("m2", 2)
    assert m2.run("systemctl is-system-running --wait").stdout == "running\n"
    # Until its lease expires, the cell would be PRESENT even without an agent.
    assert m2.run("systemctl is-active diegod-control diegod-cell").stdout == "active\n" * 2
    assert m1.run("diegod task run --on m2 -- echo back").stdout == "back\n"
    until("m2 is back", lambda: "3 PRESENT" in m1.run("diegod status", check=False).stdout, 60)
    assert "<h1>web/" in m1.run(request).stdout
    history = "diegod stats web --since 1h"
    until("the restart has its cause", lambda: " reboot " in m1.run(history).stdout, 60)
    until("the gap has a notice", lambda: "cell m2 has no samples" in m1.run(history).stderr, 60)
    m1.run("diegod lrp rm web")


@pytest.fixture
def stack(site):
    with ExitStack() as created:
        yield created


@pytest.mark.ci
def test_the_service_and_the_databases_continue_on_the_other_machines(site, stack, monkeypatch):
    cluster = DatabaseCluster(site, [SQLITE])
    postgres, operator = ReplicatedDatabase(cluster, stack), cluster.operator
    postgres.create()
    cluster.start_databases(postgres.roles()["primary"].name)
    postgres.start_clients()
    operator.run(WEB)

    def cells_of_web():
        lines = operator.run("diegod lrp ps web -o json", check=False).stdout.splitlines()
        return [row["cell_id"] for row in map(json.loads, lines) if row["state"] == "RUNNING"]

    def lose_primary(scene):
        lost = scene.primary.name
        assert lost in cells_of_web()
        assert postgres.roles()["primary"].name == lost
        scene.cut_power(scene.primary)
        postgres.wait_for_writes({*MACHINES} - {lost})
        until("web has moved", lambda: sum(cell != lost for cell in cells_of_web()) == 3, 90)
        assert operator.run(f"diegod task run -- sh -ec '{REQUESTS}'").stdout.count("<h1>") == 3

    monkeypatch.setitem(FAULTS, "power_cut", FAULTS["power_cut"]._replace(inject=lose_primary))
    stack.enter_context(cluster.clients[SQLITE].running(MACHINES))
    trial = TrialRunner(cluster, Random(1)).run("power_cut")
    postgres.roles()
    assert trial.violations + postgres.violations() == []
    assert all(each.failover for each in trial.measurements.values())
    last = postgres.show()["failovers"][-1]
    assert last["cause"] == "cell_missing"
    moved = f"the primary moved from {last['from_cell_id']} to {last['to_cell_id']}"
    assert moved in postgres.run(f"story {NAME}").stdout
