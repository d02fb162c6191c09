"""A machine loses power under a service, a replicated database and a replicated volume."""

import json
from contextlib import ExitStack
from random import Random

import pytest

from tests.cluster.waiting import until
from tests.stress.failover.cluster import MACHINES, DatabaseCluster
from tests.stress.failover.databases import SQLITE
from tests.stress.failover.faults import FAULTS
from tests.stress.failover.trials import TrialRunner
from tests.stress.postgres.database import ReplicatedDatabase

pytestmark = [pytest.mark.root, pytest.mark.cluster]

WEB = "diegod lrp run web -n 3 --port 8080 --check http:8080 -- httpd -f -p 8080 -h /www"
REQUESTS = "for i in 0 1 2; do wget -qO- http://$i.web.internal:8080; done"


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
