"""A push prints its HTTPS address only when every running router has the certificate."""

import pytest

from diegod.deploy.apps.certificates import is_spreading
from diegod.v1.ingress_pb2 import GetIngressReply


@pytest.mark.parametrize(
    ("serving", "is_reporting", "waits"),
    [(["m1"], True, True), (["m1"], False, False), (["m1", "m2"], True, False)],
)
def test_a_push_waits_for_a_running_router_without_a_certificate(serving, is_reporting, waits):
    ingress = GetIngressReply()
    ingress.routers.add(node_id="m2", is_reporting=is_reporting)
    ingress.certificates.add(
        hostnames=["a.test"], state="VALID", fingerprint="f", router_ids=serving
    )
    ingress.certificates.add(hostnames=["a.test"], state="PENDING", router_ids=["m2"])
    assert is_spreading(ingress, "a.test") == waits
