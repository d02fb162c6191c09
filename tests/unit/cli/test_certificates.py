"""`route ls` and `status` show certificates and the problems of routers."""

import json

import pytest

from diegod.models.errors import DomainError, Reason
from diegod.v1.cluster_pb2 import GetStatusReply
from diegod.v1.definition_pb2 import HttpRoute, Routes
from diegod.v1.domain_pb2 import ListDomainsReply
from diegod.v1.ingress_pb2 import GetIngressReply, IngressCertificate, IngressRouter, RouterProblem
from diegod.v1.lrp_pb2 import ListLrpsReply
from diegod.v1.record_pb2 import DesiredLrp
from tests.unit.cli import records


@pytest.fixture
def site(cluster):
    def certificate(name, state, left_s=None, **fields):
        made = IngressCertificate(name=name, hostnames=[name], state=state, **fields)
        made.router_ids.append("r1")
        if left_s is not None:
            made.fingerprint, made.issuer = name, "Example CA"
            made.not_after.seconds = int(records.NOW + left_s)
        return made

    failed = certificate("new.test", "FAILED", last_error="no such host")
    failed.next_attempt.seconds = int(records.NOW + 630)
    problem = RouterProblem(part="haproxy", message="cannot listen on port 5432")
    ingress = GetIngressReply(
        routers=[IngressRouter(node_id="r1", is_reporting=True, problems=[problem])],
        certificates=[
            failed,
            certificate("shop.test", "VALID", 20.5 * 86_400, last_error="rate limited"),
            certificate("*.old.test", "EXPIRED", -7300, source="FILE"),
        ],
    )
    http = [HttpRoute(hostname=n) for n in ("new.test", "shop.test", "a.old.test", "plain.test")]
    http.append(HttpRoute(hostname="tls.old.test", protocol=HttpRoute.TLS))
    lrp = DesiredLrp(process_guid="web", domain="default", routes=Routes(http=http))
    cluster.calls = {
        "IngressService/Get": ingress,
        "DomainService/List": ListDomainsReply(),
        "ClusterService/GetStatus": GetStatusReply(bbs=records.a_status()),
    }
    cluster.streams = {"LrpService/List": [ListLrpsReply(desired_lrps=[lrp])]}
    return cluster.with_empty_lists()


PROBLEMS = [
    "router r1: haproxy: cannot listen on port 5432",
    "the HTTPS certificate *.old.test expired 2h ago. To fix: replace its file on r1",
    "the HTTPS certificate new.test was not issued: no such host (next attempt in 10m)",
    "the HTTPS certificate shop.test was not renewed: rate limited",
]


def test_route_ls_shows_the_certificate_of_each_route(site, run):
    result = run("route", "ls", "-o", "json")
    rows = {row["route"]: row for row in map(json.loads, result.text.splitlines())}
    assert {route: row["certificate"] for route, row in rows.items()} == {
        "a.old.test/": "Example CA (file), expired 2h ago",
        "new.test/": "failed",
        "plain.test/": "none",
        "shop.test/": "Example CA, expires in 20d, renewal failed",
        "tls.old.test/": "",
    }
    assert rows["new.test/"]["certificates"][0]["last_error"] == "no such host"
    assert result.err.splitlines() == PROBLEMS


def test_status_shows_certificates_and_problems(site, run):
    text = run("status").text
    for expected in ("1 reporting", "shop.test: Example CA, expires in 20d", *PROBLEMS):
        assert expected in text


def test_routes_are_listed_without_the_reports(site, run):
    site.calls["IngressService/Get"] = DomainError(Reason.UNAVAILABLE, "no leader")
    result = run("route", "ls")
    assert (result.status, "shop.test" in result.text) == (0, True)
    assert "CERTIFICATE" not in result.text
    assert "no leader" in result.err
