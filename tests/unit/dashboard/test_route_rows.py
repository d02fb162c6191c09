"""The links and rows of routes."""

import json

import pytest

from diegod.dashboard.route_rows import RouteRows, certificate_rows, route_url
from diegod.v1.definition_pb2 import HttpRoute
from diegod.v1.ingress_pb2 import GetIngressReply, IngressCertificate, IngressRouter
from diegod.v1.record_pb2 import Domain
from tests.unit.cli import records

HOST = "web.example.com"


def a_router(node_id="r1", http=80, https=443, **more) -> IngressRouter:
    more.setdefault("is_reporting", True)
    return IngressRouter(node_id=node_id, http_port=http, https_port=https, **more)


def a_certificate(state=IngressCertificate.VALID, **more) -> IngressCertificate:
    return IngressCertificate(state=state, router_ids=["r1"], **more)


@pytest.mark.parametrize(
    ("route", "routers", "certificate", "url"),
    [
        ({}, [a_router()], a_certificate(), f"https://{HOST}/"),
        ({"path": "/api"}, [a_router(https=8443)], a_certificate(), f"https://{HOST}:8443/api"),
        ({}, [a_router()], a_certificate(IngressCertificate.EXPIRING), f"https://{HOST}/"),
        ({}, [a_router()], a_certificate(IngressCertificate.EXPIRED), f"http://{HOST}/"),
        ({}, [a_router()], a_certificate(IngressCertificate.PENDING), f"http://{HOST}/"),
        ({}, [a_router(http=8880, https=0)], None, f"http://{HOST}:8880/"),
        ({}, [a_router("r0", 81, 444), a_router()], a_certificate(), f"https://{HOST}/"),
        ({}, [a_router("r0", 81, is_reporting=False), a_router()], None, f"http://{HOST}/"),
        ({"protocol": HttpRoute.TLS}, [a_router()], None, f"https://{HOST}/"),
        ({"protocol": HttpRoute.TLS}, [a_router(https=0)], None, ""),
        ({"hostname": "*.example.com"}, [a_router()], a_certificate(), ""),
        ({"hostname": "user@example.com/"}, [a_router()], None, ""),
        ({}, [], None, ""),
    ],
)
def test_a_link_has_the_scheme_and_port_of_the_routers(route, routers, certificate, url) -> None:
    given = HttpRoute(**{"hostname": HOST, "path": "/"} | route)
    assert route_url(given, routers, certificate) == url


def test_an_automatic_name_has_the_port_of_its_router_unless_a_route_has_the_name() -> None:
    routers = [a_router("r0"), a_router(http=8880, https=0, domain="localhost")]
    web, api = records.an_lrp_row("web"), records.an_lrp_row("api")
    api.routes.http[0].hostname = "web.localhost"
    web.routes.tcp.add(external_port=5432, port=8080)
    rows = RouteRows(GetIngressReply(routers=routers), {}).of([web, api])
    assert [(row["name"], row["lrp"], row.get("url")) for row in rows] == [
        (HOST, "web", f"http://{HOST}/"),
        ("web.localhost", "api", "http://web.localhost/"),
        ("port 5432", "web", None),
        ("api.localhost", "api", "http://api.localhost:8880/"),
    ]


def test_a_row_has_its_options_maintenance_certificate_and_problems() -> None:
    lrp, domain = records.an_lrp_row(), Domain(domain="default")
    route = lrp.routes.http[0]
    route.sticky, route.request_headers["X-Key"] = True, "s3cr3t"
    lrp.routes.http.add(hostname="a.example.org", path="/", port=8080)
    domain.maintenance.add(hostname=HOST)
    failed = a_certificate(IngressCertificate.FAILED, name="z", last_error="rate limited")
    ingress = GetIngressReply(
        routers=[a_router(problems=[{"hostname": HOST, "message": "rejected"}])],
        certificates=[a_certificate(name="a", hostnames=["*.example.com"]), failed],
    )
    row, other = RouteRows(ingress, {lrp.domain: domain}).of([lrp])
    certificates = certificate_rows(ingress)
    assert [each["state"] for each in certificates] == ["failed", "valid"]
    assert (row["certificate"], other["certificate"]) == (certificates[1]["key"], None)
    assert (row["maintenance"]["target"], other["maintenance"]) == (HOST, None)
    assert (row["problems"], other["problems"]) == (["r1: rejected"], [])
    assert row["tags"] == ["sticky", "request-header"]
    assert "X-Key" in json.dumps(row)
    assert "s3cr3t" not in json.dumps(row)
