"""The generated configurations use only what the oldest supported HAProxy knows.

`make test` runs one version of HAProxy, which accepts more than the oldest. Before you add a word
here, find it in doc/configuration.txt of that oldest version. A line that the proxy can work
without belongs in `OPTIONAL_LINES`.
"""

import re
from dataclasses import replace

from diegod.cellruntime.services.proxying import MapFiles, ProxyListeners, ProxyStateBuilder
from diegod.contracts.routes import (
    BasicAuth,
    BasicAuthUser,
    ClientRateLimit,
    HttpOptions,
    HttpRoute,
    MaintenanceMode,
    RouteTable,
    RouteTarget,
    ServicePort,
    TcpRoute,
)
from diegod.haproxy.state import (
    OPTIONAL_LINES,
    ProxyLimits,
    ProxyState,
    configuration,
    without_lines,
)
from diegod.models.network.service_directory import ServiceDirectory
from diegod.node.programs import PROGRAMS
from diegod.router.haproxy_frontends import Listeners
from diegod.router.haproxy_routes import port_name
from diegod.router.haproxy_state import router_proxy

CHECKED_AGAINST = "2.4"
DIRECTIVES = {
    *("global", "maxconn", "nbthread", "no strict-limits", "stats socket", "uid", "gid"),
    *("defaults", "frontend", "backend", "mode", "bind", "server", "balance roundrobin", "retries"),
    *("acl", "default_backend", "use_backend"),
    "option redispatch",
    *("option clitcpka", "option srvtcpka", "option http-server-close"),
    *("unix-bind", "tune.bufsize", "tune.maxrewrite", "tune.http.maxhdr"),
    *("http-request allow", "http-request set-log-level"),
    *("timeout connect", "timeout client", "timeout server", "timeout tunnel"),
    *("timeout client-fin", "timeout server-fin", "timeout http-request"),
    *("timeout http-keep-alive", "http-request return", "http-request set-var"),
    *("http-request del-header", "http-request set-header", "tcp-request session set-var"),
    *("tcp-request content set-var", "tcp-request content reject"),
    *("log", "log-format", "option dontlognull"),
    *("tcp-request content set-dst", "tcp-request content set-dst-port"),
    *("http-request set-map", "http-error", "userlist", "user"),
    *("stick-table", "http-request sc-inc-gpc0", *(f"http-request track-sc{n}" for n in range(3))),
    *("tcp-request inspect-delay", "http-request redirect"),
    *("balance hdr", "hash-type consistent", "use-server", "http-response add-header"),
    *("compression algo gzip", "compression type", "http-reuse always", "option http-keep-alive"),
    *("http-request set-path", "http-request deny", "http-request wait-for-body"),
    *("http-response set-var", "lua-load", "http-request lua.hold"),
    *("http-after-response set-header", "http-after-response del-header"),
}
CONVERTERS = {"bytes", "concat", "field", "json", "lower", "map_beg", "map_str", "regsub", "strcmp"}
CONVERTERS |= {"hex", "hmac", "ipmask", "length", "secure_memcmp", "sha1", "table_gpc0_rate"}
CONVERTERS |= {"url_dec", "table_gpc0", "table_conn_cur"}

OPTIONS = HttpOptions(
    https_redirect=True,
    hsts_s=1,
    redirect_to="a.test",
    sticky=True,
    compress=True,
    strip_prefix=True,
    request_headers=(("A", "b"), ("C", "")),
    response_headers=(("A", "b"), ("C", "")),
    timeout_ms=1,
    websocket_timeout_ms=1,
    max_body_bytes=1,
    protocol="http2",
)
_USERS = (BasicAuthUser("a", "crypt", "x"), BasicAuthUser("b", "sha1", "x"))
_ACCESS = HttpOptions(
    basic_auth=BasicAuth("default/staff", _USERS, "salt"),
    allow_from=("::1",),
    rate_limit=ClientRateLimit(1, 1000, ""),
    maintenance=MaintenanceMode(("::1",)),
    protected_paths=("/admin",),
    error_pages=((503, "x"),),
)


def generated_lines() -> list[str]:
    """Return the configuration lines of a router and a cell, with every feature enabled."""
    web = ServicePort("web", "default", "http", 80, (RouteTarget("a", 0, "127.0.0.1", 1),))
    routes = RouteTable(
        http=(
            HttpRoute("a.test", "/", web),
            HttpRoute("b.test", "/b", web, OPTIONS),
            HttpRoute("access.test", "/", web, _ACCESS),
            HttpRoute("tls.test", "/", web, HttpOptions(protocol="tls", allow_from=("::1/128",))),
        ),
        tcp=(TcpRoute(25, web, proxy_protocol=True),),
        acme_thumbprint="x",
    )
    listeners = Listeners(
        "127.0.0.1", 80, 443, True, ("127.0.0.0/8",), passthrough_port=443, has_access_log=True
    )
    listeners = replace(listeners, has_lua=True)
    states: list[ProxyState] = [
        router_proxy(routes, listeners, {port_name(web): 0}, 1, "/map").state,
        ProxyStateBuilder(MapFiles("/a", "/b"), str).state(
            ServiceDirectory(), {}, 1, ProxyListeners(("127.0.0.1",), 9999, "127.0.0.2")
        ),
    ]
    limits = ProxyLimits(1, 1, 65534)
    texts = [configuration(without_lines(each, OPTIONAL_LINES), "s", limits) for each in states]
    return [line.strip() for text in texts for line in text.splitlines() if line.strip()]


def test_the_keyword_lists_are_for_the_oldest_supported_version() -> None:
    assert [each.oldest for each in PROGRAMS if each.name == "haproxy"] == [CHECKED_AGAINST]


def test_the_oldest_version_supports_every_directive() -> None:
    known = re.compile(f"({'|'.join(DIRECTIVES)})($|[ (])")
    assert [line for line in generated_lines() if not known.match(line)] == []


def test_the_oldest_version_supports_every_converter() -> None:
    rules = [line for line in generated_lines() if not line.startswith(("bind", "stick-table"))]
    without_arguments = re.sub(r"\([^()]*\)", "", "\n".join(rules))
    assert set(re.findall(r",([a-z_0-9]+)", without_arguments)) == CONVERTERS
