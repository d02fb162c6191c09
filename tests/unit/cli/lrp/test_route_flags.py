"""The flags for route options change the selected routes, and reject bad values."""

import pytest

from diegod.cli.definition.route_option_flags import RouteOptionFlags
from diegod.cli.lrp.route_flags import RouteFlags, remove_routes
from diegod.cli.terminal.errors import USAGE, CliError
from diegod.models.network.route_option_text import OPTION_NAMES
from diegod.v1.definition_pb2 import HttpRoute, LrpDefinition
from tests.unit.models.network.optioned_route import every_option


def changed(*stored: HttpRoute, route: list[str] | None = None, **flags) -> list[HttpRoute]:
    lrp = LrpDefinition(ports=[{"container_port": 80}, {"container_port": 8080}])
    lrp.routes.http.extend(stored)
    RouteFlags(route=route, options=RouteOptionFlags(**flags)).apply(lrp)
    return [*lrp.routes.http]


def test_every_option_has_a_flag_and_can_be_reset(tmp_path):
    pages = every_option().error_pages
    for status, page in pages.items():
        (tmp_path / str(status)).write_text(page)
    assert changed(
        route=["https://Shop.example.com/api=8080"],
        https_redirect=False,
        hsts="365d",
        redirect_to="https://example.com/",
        sticky=True,
        compress=True,
        strip_prefix=True,
        close_connections=True,
        request_header=["x-token: old", "X-Token: hush $HOME", "X-Debug:"],
        response_header=["X-Count:010", "Server: "],
        response_timeout="1.5s",
        websocket_timeout="1h",
        max_body="1g",
        protocol="grpc",
        basic_auth="staff",
        allow_from=["192.0.2.0/24, 2001:db8::1", "2001:db8::1"],
        rate_limit="100/m",
        error_page=[f"{status}={tmp_path / str(status)}" for status in pages],
    ) == [every_option()]
    assert changed(every_option(), unset=[*OPTION_NAMES.values()]) == [
        HttpRoute(hostname="shop.example.com", path="/api", port=8080)
    ]


def test_one_entry_is_removed():
    unset = ["request-header:x-token", "allow-from:2001:db8::1", "error-page:502"]
    [route] = changed(every_option(), unset=unset)
    assert [[*route.request_headers], route.allow_from, [*route.error_pages]] == [
        ["X-Debug"],
        ["192.0.2.0/24"],
        [503],
    ]


def test_a_repeated_route_retains_its_options():
    expected = every_option()
    expected.port = 80
    assert changed(every_option(), route=["shop.example.com/api=80"]) == [expected]
    assert changed(every_option(), route=["shop.example.com/api"], sticky=True) == [every_option()]


def test_a_redirect_from_another_host_name_is_a_route():
    main = HttpRoute(hostname="example.com", port=80, https_redirect=True, sticky=True)
    www = HttpRoute(hostname="www.example.com", port=80, https_redirect=True)
    www.redirect_to = "example.com"
    assert changed(main, redirect_from=["WWW.example.com"]) == [main, www]
    assert changed(www, main, unset=["redirect-from"]) == [main]


def test_a_route_is_removed_by_its_international_name():
    lrp = LrpDefinition(routes={"http": [{"hostname": "xn--bcher-kva.example", "path": "/"}]})
    remove_routes(lrp, ["https://bücher.example/"], None)
    assert not lrp.HasField("routes")


@pytest.mark.parametrize(
    ("flags", "error"),
    [
        ({"route": ["web.test/v2/*"]}, "write /v2,"),
        ({"route": ["a.test", "b.test"], "redirect_from": ["c.test"]}, "only one host name"),
        ({"route": ["*.a.test"], "redirect_from": ["c.test"]}, "wildcard"),
        ({"basic_auth": ""}, "requires a value"),
        ({"allow_from": [""]}, "requires a value"),
        ({"response_timeout": "30"}, "not a duration"),
        ({"rate_limit": "10/0s"}, "REQUESTS/PERIOD"),
        ({"request_header": ["X-Token=hush"]}, "expected 'Name: value'"),
        ({"error_page": ["503=/nowhere"]}, "cannot read /nowhere"),
        ({"error_page": ["503=/dev/zero"]}, "larger than the limit"),
        ({"unset": ["stiky"]}, "Did you mean sticky?"),
        ({"unset": ["response-header:X"]}, "has no response-header X"),
        ({"unset": ["allow-from:::1"]}, "allows every client"),
    ],
)
def test_a_bad_flag_is_a_usage_error(flags, error):
    with pytest.raises(CliError) as raised:
        changed(HttpRoute(hostname="web.test", allow_from=["::1"]), **flags)
    assert (raised.value.status, error in str(raised.value)) == (USAGE, True)
    assert "hush" not in str(raised.value)


@pytest.mark.parametrize("stored", [[], ["a.test", "b.test"]])
def test_options_need_a_route_unless_there_is_only_one(stored):
    with pytest.raises(CliError, match="require --route"):
        changed(*(HttpRoute(hostname=each) for each in stored), sticky=True)
