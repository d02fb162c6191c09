"""Route options are validated, and access restrictions are copied to another definition."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from diegod.models import limits
from diegod.models.network.host_names import ascii_hostname, hostname_problems, split_route
from diegod.models.network.route_option_rules import network_problem, option_problems
from diegod.models.network.route_option_text import OPTION_NAMES, option_texts
from diegod.models.network.route_options import keep_protection
from diegod.models.network.routes import new_route_problems, route_problems, wildcard_problem
from diegod.models.quantities import exact_duration
from diegod.specs import route_syntax
from diegod.v1.definition_pb2 import HttpRoute, LrpDefinition, Routes
from tests.unit.models.network.optioned_route import every_option


def problems(*routes: dict[str, object]) -> list[str]:
    http = [{"hostname": "a.test", **each} for each in routes]
    lrp = LrpDefinition(ports=[{"container_port": 80}], routes={"http": http})
    return [each.path.removeprefix("routes.http") for each in route_problems("routes", lrp)]


def test_every_option_is_valid_and_has_a_name():
    route = every_option()
    assert [*option_problems("", route)] == []
    assert {name for name, _ in option_texts(route)} == set(OPTION_NAMES.values())
    others = ("hostname", "path", "port", "https_redirect_when_certified")
    assert {*OPTION_NAMES, *others} == set(HttpRoute.DESCRIPTOR.fields_by_name)
    assert "hush" not in str([*option_texts(route)])


@pytest.mark.parametrize(
    ("fields", "path"),
    [
        ({"request_headers": {"a b": "x"}}, "request_headers.a b"),
        ({"request_headers": {":path": "/"}}, "request_headers.:path"),
        ({"request_headers": {"X": "a\r\nY: b"}}, "request_headers.X"),
        ({"request_headers": {"X": "a\0"}}, "request_headers.X"),
        ({"request_headers": {"X": " a"}}, "request_headers.X"),
        ({"request_headers": {"X": "(hidden)"}}, "request_headers.X"),
        ({"request_headers": {"Host": ""}}, "request_headers.Host"),
        ({"request_headers": {"X": "1", "x": "2"}}, "request_headers.x"),
        ({"request_headers": {"Transfer-Encoding": ""}}, "request_headers.Transfer-Encoding"),
        ({"response_headers": {"content-length": "1"}}, "response_headers.content-length"),
        ({"response_headers": {"Connection": "close"}}, "response_headers.Connection"),
        ({"response_headers": {"X": "x" * limits.ROUTE_HEADERS_BYTES_MAX}}, "response_headers"),
        ({"response_headers": {f"X{n}": "" for n in range(33)}}, "response_headers"),
        ({"allow_from": ["10.0.0.0/8", "office"]}, "allow_from[1]"),
        ({"allow_from": ["10.0.0.1/8"]}, "allow_from[0]"),
        ({"allow_from": ["fe80::1%eth0"]}, "allow_from[0]"),
        ({"allow_from": ["010.0.0.1"]}, "allow_from[0]"),
        ({"allow_from": [""]}, "allow_from[0]"),
        ({"redirect_to": "b.test/x"}, "redirect_to"),
        ({"redirect_to": "*.b.test"}, "redirect_to"),
        ({"redirect_to": "A.test"}, "redirect_to"),
        ({"timeout_ms": 2**31}, "timeout_ms"),
        ({"websocket_timeout_ms": 2**31}, "websocket_timeout_ms"),
        ({"hsts_ms": 2**63}, "hsts_ms"),
        ({"max_body_mb": 2**31}, "max_body_mb"),
        ({"rate_limit": {}}, "rate_limit.requests"),
        ({"rate_limit": {"requests": 1, "period_ms": 0}}, "rate_limit.period_ms"),
        ({"error_pages": {404: "x"}}, "error_pages.404"),
        ({"error_pages": {503: ""}}, "error_pages.503"),
        ({"error_pages": {503: "é" * (limits.ERROR_PAGE_BYTES_MAX // 2 + 1)}}, "error_pages.503"),
        ({"basic_auth_secret": "other/staff"}, "basic_auth_secret"),
        ({"strip_prefix": True, "path": "/"}, "strip_prefix"),
        ({"protocol": 7}, "protocol"),
        ({"protocol": "TLS", "path": "/api"}, "path"),
        ({"protocol": "TLS", "allow_from": ["::1"], "https_redirect": False}, "https_redirect"),
    ],
    ids=lambda each: each if isinstance(each, str) else "",
)
def test_invalid_option_is_reported_at_its_field_path(fields, path):
    assert problems(fields) == [f"[0].{path}"]


def test_only_redirects_that_return_to_their_route_are_a_loop():
    there, back = {"redirect_to": "b.test"}, {"hostname": "b.test", "redirect_to": "a.test"}
    assert problems(there, back) == ["[0].redirect_to", "[1].redirect_to"]
    assert problems({**there, "path": "/old"}, back, {}) == ["[0].redirect_to"]
    assert problems({**there, "path": "/old"}, back, {"hostname": "b.test", "path": "/old"}) == []
    assert problems({"hostname": "*.a.test", "redirect_to": "www.a.test"}) == []


def test_the_routes_must_fit_into_a_log_entry():
    page = {503: "x" * limits.ERROR_PAGE_BYTES_MAX}
    assert problems(*({"path": f"/{n}", "error_pages": page} for n in range(4))) == ["routes"]


@pytest.mark.parametrize(
    ("path", "fix"),
    [
        ("/v2/*", "write /v2,"),
        ("/v2*", "write /v2,"),
        ("/v2/**", "write /v2,"),
        ("/img/*.png", "write /img,"),
        ("/*", "omit the path"),
    ],
)
def test_wildcard_path_is_rejected_with_a_hint_unless_the_route_already_exists(path, fix):
    assert fix in wildcard_problem(path)
    routes = Routes(http=[{"hostname": "a.test", "path": path}])
    assert len([*new_route_problems("routes", routes, Routes())]) == 1
    assert [*new_route_problems("routes", routes, routes)] == problems({"path": path}) == []


@pytest.mark.parametrize(
    ("text", "host", "path"),
    [
        ("Bücher.test", "xn--bcher-kva.test", ""),
        ("bu\u0308cher.test", "xn--bcher-kva.test", ""),
        ("faß.test", "xn--fa-hia.test", ""),
        ("☃.test", "xn--n3h.test", ""),
        ("*.例え。テスト", "*.xn--r8jz45g.xn--zckzah", ""),
        ("web.test./api", "web.test", "/api"),
        ("HTTPS://web.test/", "web.test", "/"),
        ("http://web.example/café", "web.example", "/caf%C3%A9"),
        ("a b.test", "a b.test", ""),
    ],
)
def test_a_route_is_converted_as_a_browser_converts_a_url(text, host, path):
    assert split_route(text) == (host, path)


_TEXT = st.text(st.characters(exclude_categories=())) | st.text("aé.*/:-09dmsg= \0\n", max_size=12)


@given(_TEXT)
def test_host_name_conversion_is_idempotent_and_keeps_invalid_text(text):
    host = ascii_hostname(text)
    assert ascii_hostname(host) == host
    assert host == text or (host.isascii() and not [*hostname_problems("", host)])


@given(_TEXT)
def test_option_parser_returns_a_value_that_fits_its_field_or_raises_value_error(text):
    parsers = {
        "timeout_ms": route_syntax.duration_ms,
        "max_body_mb": route_syntax.size_mb,
        "rate_limit": route_syntax.rate_limit,
        "protocol": route_syntax.protocol,
    }
    for field, parse in parsers.items():
        try:
            value = parse(text)
        except ValueError:
            continue
        assert HttpRoute(**{field: value}).ByteSize() < 32


@given(st.text(), st.text(), st.text("0123456789abcdef:./% ", max_size=12))
def test_accepted_headers_and_networks_contain_no_delimiters(name, value, network):
    if not [*option_problems("", HttpRoute(response_headers={name: value}))]:
        assert name.isascii()
        assert not set(name) & set(": \t") and not set(name + value) & set("\r\n\0")  # noqa: PT018
    assert network_problem(network) or not set(network) & set("% ")


def test_a_body_size_is_not_rounded():
    sizes = ("10", "2048k", "0.5g", "off")
    assert [route_syntax.size_mb(each) for each in sizes] == [10, 2, 512, 0]
    with pytest.raises(ValueError, match="not a whole number of megabytes"):
        route_syntax.size_mb("500k")


@given(st.integers(1, limits.HSTS_MS_MAX))
def test_a_printed_duration_is_parsed_to_the_same_value(duration_ms):
    assert route_syntax.duration_ms(exact_duration(duration_ms)) == duration_ms


def test_keep_protection_copies_access_restrictions_but_no_other_options():
    before = Routes(
        http=[
            {"hostname": "a.test", "port": 81, "allow_from": ["::1"], "sticky": True},
            {"hostname": "a.test", "path": "/admin", "port": 81, "basic_auth_secret": "staff"},
            {"hostname": "b.test", "port": 81, "basic_auth_secret": "staff"},
            {"hostname": "open.test", "port": 81},
        ]
    )
    routes = Routes(
        http=[
            {"hostname": "a.test", "port": 80, "allow_from": ["::2"], "basic_auth_secret": "own"},
            {"hostname": "b.test", "port": 80, "protocol": "TLS"},
        ]
    )
    assert len(keep_protection(routes, before, [80])) == 3
    assert routes == Routes(
        http=[
            {"hostname": "a.test", "port": 80, "allow_from": ["::1"], "basic_auth_secret": "own"},
            {"hostname": "b.test", "port": 80, "basic_auth_secret": "staff"},
            {"hostname": "a.test", "path": "/admin", "port": 80, "basic_auth_secret": "staff"},
        ]
    )
    assert keep_protection(routes, before, [80]) == []
