"""Which instances of a service receive new connections."""

import pytest

from diegod.internal.v1.ring_pb2 import ServiceInstance
from diegod.models.network.instance_preference import preferred

INSTANCES = {
    "healthy": {"state": "SERVING"},
    "unhealthy": {"state": "SERVING", "unproven": True},
    "lost": {"state": "SERVING", "suspect": True},
    "draining": {"state": "DRAINING"},
}


@pytest.mark.parametrize(
    ("present", "expected"),
    [
        ("unhealthy healthy lost draining", ["healthy"]),
        ("lost unhealthy draining", ["unhealthy"]),
        ("lost draining", ["lost"]),
        ("draining", []),
    ],
)
def test_only_the_healthiest_serving_instances_are_preferred(
    present: str, expected: list[str]
) -> None:
    instances = [ServiceInstance(instance_guid=name, **INSTANCES[name]) for name in present.split()]
    assert list(preferred(instances)) == expected
