"""Builds the HAProxy state for a router's routes. Pure.

A map translates a host name and path to a backend. Map entries and servers change while HAProxy
runs. HAProxy cannot add backends at runtime, so it has spare ones (`haproxy.slots`) for routes
without rules. A route with rules has backends of its own. A reload (a new process that takes over
the sockets) is needed when the spare backends are used up, for each new port, and for each
change to a route's rules.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass

from diegod.contracts.routes import RouteTable
from diegod.haproxy.state import ProxyBackend, ProxyState
from diegod.router import haproxy_hold as hold
from diegod.router import haproxy_passthrough as passthrough
from diegod.router.access_log.log_format import map_value
from diegod.router.haproxy_backends import (
    http_backends,
    servers_of,
    slot_backend,
    tcp_backend,
)
from diegod.router.haproxy_certificates import certificate_files, served_names
from diegod.router.haproxy_frontends import (
    DEFAULTS,
    Listeners,
    buffer_lines,
    http_frontend,
    tcp_frontends,
)
from diegod.router.haproxy_handover import handover_backends
from diegod.router.haproxy_routes import RouteBackends, RouteContext, port_name
from diegod.router.rules import connections
from diegod.router.rules.https import RouterHttps, certified_names_file
from diegod.router.rules.parts import RouteRules

#: An error page must fit in a buffer too.
_ERROR_PAGE_KB = 50


@dataclass(frozen=True)
class RouterProxy:
    state: ProxyState
    owners: Mapping[str, str]  # backend -> the process guid whose requests it receives


def route_context(listeners: Listeners, rejected: Collection[str]) -> RouteContext:
    https = RouterHttps(
        listeners.https_defaults,
        listeners.http_port,
        listeners.https_port,
        behind_proxy=bool(listeners.trusted_proxies),
    )
    return RouteContext(
        https,
        listeners.passthrough_port,
        frozenset(rejected),
        listeners.has_pool_names,
        listeners.has_lua,
    )


def router_proxy(
    table: RouteTable,
    listeners: Listeners,
    slots: Mapping[str, int],
    slot_count: int,
    map_file: str,
    rejected: Collection[str] = (),
    http: RouteBackends | None = None,
) -> RouterProxy:
    """Build the HAProxy state for a route table.

    `slots` has each service port with an HTTP route, or with a TCP route on an HTTP port.
    `rejected` has the backend names of the routes whose rules HAProxy does not accept. `http` has
    the routes of an earlier table, so that only the changed ones are converted.
    """
    http, context = http or RouteBackends(), route_context(listeners, rejected)
    http.follow(table)
    for _ in http.convert(context, slots, slot_count):
        pass
    backends = http.backends.copy()
    backends.update(handover_backends())
    owners, routes, all_rules = http.owners.copy(), http.entries.copy(), http.shared_rules()
    tls_port, paused = listeners.passthrough_port, dict(http.paused)
    all_rules += RouteRules(files=certified_names_file(served_names(table)))
    for tcp in table.tcp:
        if tcp.external_port in listeners.ports:
            name = slot_backend(slots[port_name(tcp.to)])
            backends.update(
                http_backends(name, to := context.served(tcp.to), context.default_rules)
            )
            if to.is_paused:
                paused[name] = "1"
            owners[name], routes["/"] = tcp.to.process_guid, map_value(name, tcp.to.domain, "", "/")
        else:
            options = "send-proxy-v2" if tcp.proxy_protocol else ""
            backends[tcp_backend(tcp)] = ProxyBackend(servers_of(tcp.to), ("mode tcp",), options)
            owners[tcp_backend(tcp)] = tcp.to.process_guid
    if listeners.has_lua:
        all_rules += RouteRules(files=hold.FILES, maps={hold.MAP_FILE: paused})
    ports = [each for each in table.tcp if each.external_port not in listeners.ports]
    maps, names_file, tls_frontend = {map_file: routes, **all_rules.maps}, "", []
    if tls_port:
        names_file = f"{map_file}.sni"
        maps[names_file] = passthrough.server_names(table.http)
        # Without certificates, a TCP route may have the HTTPS port. It gets the other names.
        others = next((tcp_backend(each) for each in ports if each.external_port == tls_port), "")
        if listeners.https_port:
            others = passthrough.TERMINATE
            backends[others] = passthrough.termination_backend()
        tls_frontend = passthrough.tls_frontend(listeners.binds(tls_port), names_file, others)
    frame = [
        DEFAULTS,
        *http_frontend(listeners, map_file, table.acme_thumbprint, names_file),
        *tcp_frontends(listeners, [each for each in ports if each.external_port != tls_port]),
        *tls_frontend,
        connections.SECTION,
        *all_rules.sections,
    ]
    header_kb = max(listeners.max_header_kb, _ERROR_PAGE_KB if http.routes_with_pages else 0)
    state = ProxyState(
        "\n".join(frame),
        backends,
        maps,
        files={**all_rules.files, **certificate_files(table, listeners.placeholder)},
        running_servers=http.running_servers,
        global_lines=buffer_lines(header_kb) + (hold.GLOBAL_LINES if listeners.has_lua else ()),
    )
    return RouterProxy(state, owners)
