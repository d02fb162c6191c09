"""The one-word state of a service."""

import pytest

from diegod.status.services import service_state, why_unreachable
from diegod.v1.record_pb2 import ActualLrp, DesiredLrp


@pytest.mark.parametrize(
    ("listening", "state"),
    [
        ({}, "running"),
        ({"open_ports": [80]}, "running"),
        ({"open_ports": [80], "closed_ports": [9000]}, "running"),
        ({"open_ports": [9000], "closed_ports": [80]}, "unreachable"),
        ({"closed_ports": [9000]}, "unreachable"),
        ({"closed_ports": [80], "loopback_ports": [80]}, "unreachable"),
    ],
)
def test_a_service_fails_if_it_listens_on_no_port_or_not_on_a_routed_one(listening, state):
    lrp = DesiredLrp(instances=1, routes={"http": [{"hostname": "web.example.com", "port": 80}]})
    rows = [ActualLrp(state=ActualLrp.RUNNING, routable=True, listening=listening)]
    assert service_state(lrp, rows) == state
    assert service_state(lrp, rows).is_failure == bool(why_unreachable(lrp, rows))
