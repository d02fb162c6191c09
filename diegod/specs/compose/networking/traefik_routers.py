"""Converts the routers in Traefik's labels to routes. Pure.

Label names are in lower case. `of_project` has the labels of all services, and Traefik's own
options, such as `entrypoints.web.http.middlewares`.
"""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace

from diegod.specs.compose.networking.proxy_route import ProxyRoute, ProxyRoutes, port_number
from diegod.specs.compose.networking.traefik_options import (
    HTTPS_REDIRECT,
    middleware_options,
    protects,
    service_flags,
)
from diegod.specs.compose.networking.traefik_rules import (
    RuleError,
    hosts_and_paths,
    server_names,
    v1_hosts_and_paths,
)

_Labels = Mapping[str, str]

_ROUTER_RULE = re.compile(r"traefik\.http\.routers\.[^.]+\.rule")
_SERVICE_PORT = re.compile(r"traefik\.(http|tcp)\.services\.([^.]+)\.loadbalancer\.server\.port")
_TCP_ROUTER = re.compile(r"traefik\.(tcp|udp)\.routers\.([^.]*)")
_ENTRY_MIDDLEWARES = re.compile(r"entrypoints\.([^.]+)\.http\.middlewares")
_ENTRY_ADDRESS = re.compile(r"(0\.0\.0\.0|\[::\])?:[0-9]+(/tcp)?")
#: The usual names of entry points that listen on all addresses.
_PUBLIC_ENTRY = re.compile(r"(web|https?|(in)?secured?|ssl|tls|public|external|default|[-_0-9])+")
_PLAIN_ENTRIES = {"web", "http", "insecure"}
_V1_RULE = re.compile(r"(traefik\.(?:[^.]+\.)?)frontend\.rule")
_V1_HARMLESS = re.compile(r"rule|priority|passhostheader|redirect\.(entrypoint|permanent)")


@dataclass(frozen=True)
class _Router:
    name: str
    rule: str
    priority: int
    routes: list[ProxyRoute]  # empty if routes cannot replace it
    is_protected: bool  # it withholds requests from the service
    has_tls: bool
    is_plain: bool  # its entry points serve only plain HTTP


def read_traefik(labels: _Labels, of_project: _Labels, found: ProxyRoutes) -> None:
    is_default = of_project.get("providers.docker.exposedbydefault", "true")
    if labels.get("traefik.enable", is_default).lower() != "false":
        _http(labels, of_project, found)
        _tcp(labels, of_project, found)
        _version_1(labels, found)


def _http(labels: _Labels, of_project: _Labels, found: ProxyRoutes) -> None:
    prefixes = (name.removesuffix("rule") for name in labels if _ROUTER_RULE.fullmatch(name))
    routers = [_router(prefix, labels, of_project, found) for prefix in prefixes]
    has_tls, redirected, routes = any(each.has_tls for each in routers), set(), []
    for router in routers:
        is_http_only = not router.has_tls and (router.is_plain or has_tls)
        for route in router.routes:
            if is_http_only and HTTPS_REDIRECT in route.options:  # it forwards no request
                redirected.add(route.host)
                continue
            others = (f"the router {x.name}" for x in routers if _precedes(x, router, route))
            routes.append(replace(route, closed_by=route.closed_by or next(others, "")))
    found.routes += [
        replace(each, options=(HTTPS_REDIRECT, *each.options)) if each.host in redirected else each
        for each in routes
    ]


def _router(prefix: str, labels: _Labels, of_project: _Labels, found: ProxyRoutes) -> _Router:
    rule, entries = labels[f"{prefix}rule"], _entry_points(labels, prefix)
    service, _, provider = labels.get(f"{prefix}service", "").lower().partition("@")
    is_own = provider in ("", "docker")  # unlike Traefik's dashboard
    names = ",".join(
        [*_entry_middlewares(entries, of_project), labels.get(f"{prefix}middlewares", "")]
    )
    closed_by = _entry_restriction(entries, of_project)
    tls_options = labels.get(f"{prefix}tls.options", "default")
    if tls_options.partition("@")[0] != "default":  # they can require client certificates
        closed_by = f"the TLS options {tls_options}"
    try:
        matches = hosts_and_paths(rule) if is_own else []
    except RuleError:
        matches = []
        found.lost.append(f"the rule {rule[:200]}")
    routes, port = [], _port(labels, "http", service)
    for host, path in matches:
        options = middleware_options(names, of_project, path)
        flags = (*service_flags(labels, service), *options.flags)
        why = f"the middleware {options.closing[0]}" if options.closing else closed_by
        routes.append(ProxyRoute(host, path, port, flags, why))
        if options.lost:
            found.lost.append(f"the middlewares {', '.join(options.lost)}")
    options = middleware_options(names, of_project, "")
    is_diverted = not is_own and HTTPS_REDIRECT not in options.flags
    priority = labels.get(f"{prefix}priority", "").strip()
    return _Router(
        name=prefix.split(".")[3],
        rule=rule.lower(),
        priority=(int(priority) if re.fullmatch(r"[0-9]{1,19}", priority) else 0) or len(rule),
        routes=routes,
        is_protected=bool(closed_by or options.closing or is_diverted or protects(options.flags)),
        has_tls=any(name.startswith(f"{prefix}tls") and labels[name] != "false" for name in labels),
        is_plain=bool(entries) and _PLAIN_ENTRIES.issuperset(entries),
    )


def _precedes(other: _Router, router: _Router, route: ProxyRoute) -> bool:
    """Whether Traefik gives some requests of the route to a protected router, and diegod does not.

    Traefik selects by priority, and diegod by the longest path.
    """
    if other is router or not other.is_protected or other.priority < router.priority:
        return False
    if route.host and other.routes and all(map(_is_exact, other.routes)):
        return any(
            _overlaps(x, route) for x in other.routes if x.host.lower() == route.host.lower()
        )
    return route.host.lower() in other.rule or "host(" not in other.rule


def _overlaps(protected: ProxyRoute, route: ProxyRoute) -> bool:
    """Whether `route` gets requests that Traefik matches with the prefix of `protected`.

    Traefik's prefix `/admin` also matches `/admin.php`, but a route matches only complete segments.
    """
    prefix, path = protected.path or "/", route.path.rstrip("/")
    if path == prefix.rstrip("/"):
        return False  # the two routes are merged
    return path.startswith(prefix) or (prefix.startswith(f"{path}/") and not prefix.endswith("/"))


def _is_exact(route: ProxyRoute) -> bool:
    return bool(route.host and re.fullmatch(r"[\w./~-]*", route.path))


def _entry_points(labels: _Labels, prefix: str) -> list[str]:
    return labels.get(f"{prefix}entrypoints", "").lower().replace(",", " ").split()


def _entry_middlewares(entries: list[str], of_project: _Labels) -> Iterator[str]:
    """Yield the middlewares of a router's entry points. A router that names none is on all."""
    for name, value in of_project.items():
        if (match := _ENTRY_MIDDLEWARES.fullmatch(name)) and (match[1] in entries or not entries):
            yield value


def _entry_restriction(entries: list[str], of_project: _Labels) -> str:
    """Describe a router's entry points if all of them may be on private addresses."""
    for name in entries:
        address = of_project.get(f"entrypoints.{name}.address", ":80")
        if _PUBLIC_ENTRY.fullmatch(name) and _ENTRY_ADDRESS.fullmatch(address):
            return ""
    return f"the entry point {entries[0]}" if entries else ""


def _port(labels: _Labels, kind: str, service: str) -> int:
    matches = ((_SERVICE_PORT.fullmatch(name), value) for name, value in labels.items())
    ports = {match[2]: port_number(value) for match, value in matches if match and match[1] == kind}
    return ports.get(service, 0) if service or len(ports) != 1 else next(iter(ports.values()))


def _tcp(labels: _Labels, of_project: _Labels, found: ProxyRoutes) -> None:
    """Read the TCP and UDP routers. Only TLS passthrough is a route by host name."""
    for kind, name in dict.fromkeys(m.groups() for x in labels if (m := _TCP_ROUTER.match(x))):
        router = f"traefik.{kind}.routers.{name}."
        port = _port(labels, "tcp", labels.get(f"{router}service", "").lower().partition("@")[0])
        is_passthrough = labels.get(f"{router}tls.passthrough", "").lower() == "true"
        try:
            hosts = server_names(labels.get(f"{router}rule", ""))
        except RuleError:
            hosts = []
        if hosts and is_passthrough and f"{router}middlewares" not in labels:
            why = _entry_restriction(_entry_points(labels, router), of_project)
            found.routes += [ProxyRoute(x, "", port, (("--protocol", "tls"),), why) for x in hosts]
        else:
            found.lost.append(f"the {kind.upper()} router {name}")


def _version_1(labels: _Labels, found: ProxyRoutes) -> None:
    settings = [x for x in labels if x.startswith("traefik.") and ".frontend." in x]
    lost = [x for x in settings if not _V1_RULE.fullmatch(x) and "entrypoints" not in x]
    closing = [x for x in lost if not _V1_HARMLESS.fullmatch(x.partition(".frontend.")[2])]
    for match in filter(None, map(_V1_RULE.fullmatch, labels)):
        rule, entries = labels[match[0]], _entry_points(labels, f"{match[1]}frontend.")
        port = port_number(labels.get(f"{match[1]}port") or labels.get("traefik.port", ""))
        why = closing[0] if closing else _entry_restriction(entries, {})
        try:
            found.routes += [ProxyRoute(*x, port, closed_by=why) for x in v1_hosts_and_paths(rule)]
        except RuleError:
            found.lost.append(f"the rule {rule[:200]}")
    found.lost += lost
