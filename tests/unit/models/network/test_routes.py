"""Validation and normalization of routes."""

import pytest

from diegod.models.network.routes import claims
from diegod.models.validation.admission import fill_defaults, problems
from diegod.v1.definition_pb2 import HttpRoute, LrpDefinition, PortMapping, Routes, TcpRoute


def lrp(*http: HttpRoute, tcp: tuple[TcpRoute, ...] = (), ports: tuple[int, ...] = (8080, 9100)):  # type: ignore[no-untyped-def]
    definition = LrpDefinition(process_guid="web", rootfs="preloaded:busybox")
    definition.action.run.path = "/bin/web"
    definition.ports.extend(PortMapping(container_port=each) for each in ports)
    definition.routes.CopyFrom(Routes(http=http, tcp=tcp))
    return definition


def messages(definition: LrpDefinition) -> list[str]:
    return [str(each) for each in problems(definition)]


@pytest.mark.parametrize(
    "route",
    [
        HttpRoute(hostname="web.example.com"),
        HttpRoute(hostname="*.Example.com", path="/a%20b/(c)"),
        HttpRoute(hostname="my_app.localhost", path="/", port=9100),
        HttpRoute(hostname="192.0.2.1"),
    ],
)
def test_valid_routes_are_accepted(route: HttpRoute) -> None:
    assert messages(lrp(route)) == []


def test_each_problem_has_its_field_path() -> None:
    definition = lrp(
        HttpRoute(path="/a"),
        HttpRoute(hostname="https://web.example.com", path="a"),
        HttpRoute(hostname="web.example.com", path="/a?b", port=81),
        HttpRoute(hostname="WEB.example.com", path="/a;b"),
        HttpRoute(hostname="a.b", path="/x/"),
        HttpRoute(hostname="A.b", path="/x"),
        tcp=(TcpRoute(), TcpRoute(external_port=25, port=1), TcpRoute(external_port=25)),
    )
    assert messages(definition) == [
        "routes.http[0].hostname: is required",
        'routes.http[1].hostname: "https://web.example.com" is not a host name: write '
        "web.example.com",
        'routes.http[1].path: "a" is not a valid path prefix, like /api',
        'routes.http[2].path: "/a?b" is not a valid path prefix, like /api',
        "routes.http[2].port: 81 is not one of the definition's ports",
        'routes.http[3].path: "/a;b" is not a valid path prefix, like /api',
        "routes.tcp[0].external_port: 0 is not a port (1–65535)",
        "routes.tcp[1].port: 1 is not one of the definition's ports",
        "routes.http[5]: a.b/x is already in routes.http[4]",
        "routes.tcp[2].external_port: 25 is already in routes.tcp[1]",
    ]


def test_routes_require_a_container_port() -> None:
    assert messages(lrp(HttpRoute(hostname="a.b"), ports=())) == [
        "routes: require a container port, but ports is empty"
    ]


def test_more_than_100_routes_are_rejected() -> None:
    many = [HttpRoute(hostname=f"{number}.example.com") for number in range(101)]
    assert messages(lrp(*many)) == ["routes: 101 routes, at most 100 are allowed"]


def test_fill_defaults_normalizes_routes_and_sets_their_port() -> None:
    definition = lrp(HttpRoute(hostname="Web.B", path="/a/"), tcp=(TcpRoute(external_port=25),))
    fill_defaults(definition)
    assert definition.routes.http[0] == HttpRoute(hostname="web.b", path="/a", port=8080)
    assert definition.routes.tcp[0] == TcpRoute(external_port=25, port=8080)
    assert list(claims(definition.routes)) == ["web.b/a", "port 25"]
