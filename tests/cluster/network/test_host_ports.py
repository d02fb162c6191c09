"""An LRP can specify a fixed host port, like `docker run -p`."""

import urllib.request

import pytest

from diegod.process.ports import free_ports
from tests.cluster.dev import Dev
from tests.cluster.waiting import until
from tests.cluster.workloads.test_lrps import ps, rm, web_spec

pytestmark = pytest.mark.long


def answers(port: int) -> bool:
    try:
        with urllib.request.urlopen(f"http://127.0.0.1:{port}/", timeout=5) as reply:
            return reply.status == 200
    except OSError:
        return False


@pytest.mark.ci
def test_a_fixed_host_port_is_exclusive_and_survives_a_restart(dev: Dev) -> None:
    (port,) = free_ports(1)

    def apply(name: str, *words: str) -> None:
        ports = [{"name": "http", "container_port": 8080, "host_port": port}]
        spec = web_spec(dev, name, ports=ports, instances=1)
        dev.run("apply", "-", *words, given=spec.encode()).succeeded()

    apply("fixed")
    try:
        until("it answers", lambda: answers(port))
        assert f"http:{port}→8080" in dev.run("lrp", "show", "fixed").out
        dev.run("lrp", "restart", "fixed").succeeded()
        until("the new one answers", lambda: answers(port))
        apply("rival", "--detach")
        taken = f"with a host port in use ({port} on cell-1)"
        until(
            "it is told why", lambda: any(taken in r["placement_error"] for r in ps(dev, "rival"))
        )
    finally:
        rm(dev, "fixed")
    try:
        until("the other one has it", lambda: answers(port))
    finally:
        rm(dev, "rival")
