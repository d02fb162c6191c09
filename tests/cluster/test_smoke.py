"""The one real cluster of `make test`. It needs only the programs that `make demo` needs."""

import os
import signal
from urllib.request import ProxyHandler, build_opener

import pytest

from tests.cluster.dev import dev_cluster
from tests.cluster.leftovers import container_pids
from tests.cluster.waiting import until


@pytest.mark.quick
@pytest.mark.root
def test_a_cluster_runs_a_task_and_replaces_a_killed_instance(terminal):
    def instance():
        return dev.run("lrp", "ps", "web", "-o", "json").succeeded().record

    def is_replaced():
        now = instance()
        return now["state"] == "RUNNING" and now["instance_guid"] != first["instance_guid"]

    with dev_cluster(terminal, "runc", "--cells", "1") as dev:
        done = dev.run("task", "run", "--", "sh", "-c", "echo $DIEGOD_CELL_ID; exit 3")
        assert (done.status, done.out) == (3, "cell-1\n")

        flags = ("--port", "8080", "--check", "http:8080", "--min-healthy", "100ms")
        dev.run("lrp", "run", "web", *flags, "--", *dev.host.web).succeeded()
        first = instance()
        os.kill(container_pids(dev)[f"l-{first['instance_guid']}"], signal.SIGKILL)
        until("the instance is replaced", is_replaced, 60)
        [port] = instance()["net_info"]["ports"]
        url = f"http://127.0.0.1:{port['host_port']}/"
        with build_opener(ProxyHandler({})).open(url, timeout=30) as response:
            assert b"<h1>web/0" in response.read()
