"""Builds the HAProxy state for a router's routes. Pure.

A map translates a host name and path to a backend. Map entries and servers change while HAProxy
runs. HAProxy cannot add backends at runtime, so it has spare ones (`haproxy.slots`) for routes
without rules. A route with rules has backends of its own. A reload (a new process that takes over
the sockets) is needed for every sixteenth service with a route, for each new port, and for each
change to a route's rules.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace

from diegod.contracts.routes import HttpOptions, RouteTable, ServicePort
from diegod.haproxy.state import ProxyBackend, ProxyState
from diegod.router import haproxy_passthrough as passthrough
from diegod.router.access_log.log_format import map_value
from diegod.router.haproxy_backends import (
    REJECTED,
    http_backends,
    route_backend,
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
from diegod.router.rules.https import RouterHttps, certified_names_file, https_rules
from diegod.router.rules.order import rules_of
from diegod.router.rules.parts import RouteRules

#: An error page must fit in a buffer too.
_ERROR_PAGE_KB = 50


@dataclass(frozen=True)
class RouterProxy:
    state: ProxyState
    owners: Mapping[str, str]  # backend -> the process guid whose requests it receives


def port_name(port: ServicePort) -> str:
    return f"{port.process_guid}:{port.port}"


def router_proxy(
    table: RouteTable,
    listeners: Listeners,
    slots: Mapping[str, int],
    slot_count: int,
    map_file: str,
    rejected: Collection[str] = (),
) -> RouterProxy:
    """`slots` has each service port with an HTTP route, or with a TCP route on an HTTP port.

    `rejected` has the backend names of the routes whose rules HAProxy does not accept.
    """
    backends = handover_backends()
    owners: dict[str, str] = {}
    routes: dict[str, str] = {}
    all_rules = RouteRules()
    tls_port = listeners.passthrough_port
    https = RouterHttps(
        listeners.https_defaults,
        listeners.http_port,
        listeners.https_port,
        behind_proxy=bool(listeners.trusted_proxies),
    )
    default_rules = https_rules(HttpOptions(), https)
    if https.defaults.redirect:
        names = served_names(table)
        all_rules = RouteRules(files=certified_names_file(names))

    def add_http(name: str, port: ServicePort, rules: RouteRules) -> str:
        added = http_backends(name, port, rules)
        backends.update(added)
        owners.update(dict.fromkeys(added, port.process_guid))
        return name

    def add_slot(port: ServicePort) -> str:
        return add_http(slot_backend(slots[port_name(port)]), port, default_rules)

    for number in range(slot_count):
        backends |= http_backends(slot_backend(number), None, default_rules)
    for route in table.http:
        key, name = f"{route.hostname}{route.path.rstrip('/')}/", route_backend(route)
        rules = https_rules(route.options, https) + rules_of(route, name)
        if name in rejected:
            rules = REJECTED
        if passthrough.is_passthrough(route):
            redirect = passthrough.redirect_rules(replace(https, https_port=tls_port))
            backends |= http_backends(name, None, redirect)
            routes[key], tcp_name = name, passthrough.passthrough_backend_name(route)
            backends[tcp_name] = passthrough.passthrough_backend(
                route, is_rejected=name in rejected
            )
            owners[tcp_name] = route.to.process_guid
        elif rules == default_rules:
            routes[key] = add_slot(route.to)
        else:
            routes[key] = add_http(name, route.to, rules)
            all_rules += RouteRules(sections=rules.sections, files=rules.files, maps=rules.maps)
        routes[key] = map_value(routes[key], route.to.domain, route.hostname, route.path)
    for tcp in table.tcp:
        if tcp.external_port in listeners.ports:
            routes["/"] = map_value(add_slot(tcp.to), tcp.to.domain, "", "/")
        else:
            options = "send-proxy-v2" if tcp.proxy_protocol else ""
            backends[tcp_backend(tcp)] = ProxyBackend(servers_of(tcp.to), ("mode tcp",), options)
            owners[tcp_backend(tcp)] = tcp.to.process_guid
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
        *dict.fromkeys(all_rules.sections),  # routes can share a section
    ]
    has_pages = any(route.options.error_pages for route in table.http)
    header_kb = max(listeners.max_header_kb, _ERROR_PAGE_KB if has_pages else 0)
    running = frozenset(each.instance_guid for port in table.ports for each in port.targets)
    state = ProxyState(
        "\n".join(frame),
        backends,
        maps,
        files={**all_rules.files, **certificate_files(table, listeners.placeholder)},
        running_servers=running,
        global_lines=buffer_lines(header_kb),
    )
    return RouterProxy(state, owners)
