"""Converts `routes` and the legacy host and domain keys of a manifest's application. Pure."""

import re

from diegod.models import limits
from diegod.models.network.host_names import split_route
from diegod.models.network.routes import claims, convert_to_ascii, route_problems
from diegod.specs.apps.manifest_keys import ManifestKeys, require_valid
from diegod.specs.compose import values
from diegod.specs.compose.conversion_report import Conversion
from diegod.specs.compose.parts import ComposeError, ComposeMap, ComposePart, listed
from diegod.v1.definition_pb2 import HttpRoute, LrpDefinition, PortMapping, Routes, TcpRoute

_TCP = re.compile(r"(?:tcp://)?[^/:]+:([0-9]{1,9})")
_LEGACY = ("host", "hosts", "domain", "domains", "no-hostname")


def read_routes(app: ManifestKeys, name: str) -> Routes | None:
    """Return None if all routes are internal, so that the app must not get a public one."""
    routes = Routes()
    for number, entry in enumerate(app.read("routes", _entries) or ()):
        _add(routes, _entry(app.inner(entry, f"routes[{number}]")))
    if app.given.get("routes") is None:
        _add_legacy(app, name, routes)
    else:
        for key in _LEGACY:
            app.note(key, Conversion.LEFT_OUT, "`routes` replaces this key")
    public = Routes(http=[each for each in routes.http if not _is_internal(each)], tcp=routes.tcp)
    return None if routes.ByteSize() and not public.ByteSize() else public


def _is_internal(route: HttpRoute) -> bool:
    return route.hostname.endswith(".apps.internal")


def _report_internal(keys: ManifestKeys, key: str, routes: Routes) -> None:
    if any(map(_is_internal, routes.http)):
        why = "an internal route is not needed: workloads of the domain reach the app by its name"
        keys.note(key, Conversion.LEFT_OUT, why, breaking=True)


def _entries(part: ComposePart) -> list[ComposeMap]:
    if len(entries := listed(part)) > limits.ROUTES_MAX:
        raise ComposeError(f"at most {limits.ROUTES_MAX} routes are allowed", part.place)
    return [
        each
        if isinstance(each, ComposeMap)
        else ComposeMap({"route": each}, each.place, {"route": each.place})
        for each in entries
    ]


def _add(routes: Routes, one: Routes) -> None:
    if set(claims(one)).isdisjoint(claims(routes)):
        routes.MergeFrom(one)


def _entry(keys: ManifestKeys) -> Routes:
    one = keys.read("route", lambda part: _route(values.text(part), part)) or Routes()
    if keys.given.get("route") is None:
        keys.report.add(keys.given.place, keys.path, Conversion.REFUSED, "route is required")
    protocol = keys.read("protocol", values.text)
    if protocol not in (None, "http1", "http2", "tcp"):
        keys.note("protocol", Conversion.REFUSED, "must be http1, http2 or tcp")
    elif protocol == "tcp" and one.http:
        keys.note("protocol", Conversion.REFUSED, "a TCP route needs a port: write HOST:PORT")
    elif protocol == "http2" and one.http:
        one.http[0].protocol = HttpRoute.HTTP2
    if one.tcp:
        why = f"the routers listen on port {one.tcp[0].external_port} for every host name"
        keys.note("route", Conversion.CHANGED, why)
    _report_internal(keys, "route", one)
    keys.note("options", Conversion.LEFT_OUT, "set route options with `diegod route set`")
    keys.finish()
    return one


def _route(text: str, part: ComposePart) -> Routes:
    if tcp := _TCP.fullmatch(text.strip()):
        one = Routes(tcp=[TcpRoute(external_port=int(tcp[1]))])
    else:
        host, path = split_route(text.strip())
        one = Routes(http=[HttpRoute(hostname=host.lower(), path=path)])
        convert_to_ascii(one)
    lrp = LrpDefinition(routes=one, ports=[PortMapping(container_port=1)])
    for problem in route_problems("", lrp):
        require_valid([type(problem)("", problem.message)], part)
    return one


def _add_legacy(app: ManifestKeys, name: str, routes: Routes) -> None:
    hosts = [*(app.read("host", values.texts) or ()), *(app.read("hosts", values.texts) or ())]
    is_bare = app.read("no-hostname", values.truth)
    prefixes = [""] if is_bare else [f"{host}." for host in hosts or [name] if host]

    def add(part: ComposePart) -> None:
        domains = values.texts(part)
        if not prefixes:
            raise ComposeError("the route has no host: add `name` or `host`", part.place)
        if len(domains) * len(prefixes) > limits.ROUTES_MAX:
            raise ComposeError(f"at most {limits.ROUTES_MAX} routes are allowed", part.place)
        for hostname in (prefix + domain for domain in domains for prefix in prefixes):
            _add(routes, _route(hostname, part))

    for key in ("domain", "domains"):
        app.read(key, add)
        _report_internal(app, key, routes)
    if app.given.get("domain") is None and app.given.get("domains") is None:
        for key in ("host", "hosts", "no-hostname"):
            why = "without `domain`, the app gets its default route: use `routes` for another"
            app.note(key, Conversion.LEFT_OUT, why)
