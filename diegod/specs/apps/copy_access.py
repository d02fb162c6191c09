"""Derives from an app which clients may reach its copies and previews, and applies that. Pure.

An access limit is a list of routes without host names. Each has the protection of one path, and the
first is that of "/". A closed route has an allow-list that no client matches, so that it retains
its options, and routers of every release enforce it.
"""

from collections.abc import Sequence
from copy import deepcopy

from diegod.models.network.exposure import has_automatic_hostname, is_public_port
from diegod.models.network.route_options import NO_CLIENT, is_protected, same_route
from diegod.specs.apps.route_protection import (
    combined_protection,
    common_networks,
    covers,
    serving_route,
)
from diegod.v1.app_pb2 import AppConfig
from diegod.v1.definition_pb2 import HttpRoute, LrpDefinition, Routes
from diegod.v1.ingress_pb2 import IngressRouter
from diegod.v1.record_pb2 import DesiredLrp

#: Addresses of the discard prefix (RFC 6666). The second replaces an allow-list, so that the route
#: does not open to all clients later.
CLOSED, _CLOSED_LIST = [NO_CLIENT], ["100::1/128"]


def app_limit(
    web: DesiredLrp | None, naming: "IngressRouter.Naming.ValueType", *, has_router_domain: bool
) -> Routes:
    """Return the limit for an app's `web`, which may have an automatic host name or public port."""
    if web is None or not web.ports:
        return Routes(http=[HttpRoute(path="/", allow_from=CLOSED)])
    is_served = has_automatic_hostname(web, naming) and (web.ports[0].public or has_router_domain)
    by_path: dict[str, list[HttpRoute]] = {"/": []} if is_served else {}
    for route in (each for each in web.routes.http if not each.redirect_to):
        if is_protected(route) or route.port == web.ports[0].container_port:
            by_path.setdefault("/" if route.strip_prefix else _path(route), []).append(route)
    paths = [_combined(by_path[path], path) for path in sorted(by_path, key=len)]
    if "/" not in by_path:
        return Routes(http=[HttpRoute(path="/", allow_from=CLOSED), *paths])
    # A branch can move a protected page, so the first protection applies to all other paths.
    limit = Routes(http=[*filter(is_protected, paths)] or paths[:1])
    limit.http[0].path = "/"
    return limit


def apply_limit(lrp: LrpDefinition, limit: Routes, *, is_private_by_default: bool) -> bool:
    """Restrict an LRP of a copy or a preview, and return whether that changed it.

    A closed route opens as far as the limit allows. No other protection is removed.
    """
    before = deepcopy(lrp)
    _add_paths(lrp.routes, limit)
    for route in lrp.routes.http:
        model = serving_route(limit, "", route.path) if _has_app_paths(route) else None
        _restrict(route, model or _combined(limit.http, "/"))
    if is_protected(limit.http[0]) and lrp.ports:
        if lrp.routes.tcp:
            del lrp.routes.tcp[:]
        for port in lrp.ports:
            if is_public_port(port, is_private_by_default=is_private_by_default):
                port.public = False
        # An automatic host name has only the protection of the routes to the first port.
        first = (x for x in lrp.routes.http if x.port in (0, lrp.ports[0].container_port))
        if is_named(lrp) and not any(covers(x, "/") and not x.redirect_to for x in first):
            lrp.automatic_hostname = False
    return lrp != before


def protect_copy(
    web: LrpDefinition, config: AppConfig, previous: AppConfig, stored: Routes
) -> None:
    """Give a copy its original's protection. `stored`: the routes that `web` has now.

    An operator's change to them remains until the original's or the manifest's protection changes.
    A password that an operator has set always remains.
    """
    limit, last = config.original.protection, previous.original.protection
    if not limit.http or (
        stored.http and (limit, _declared(config)) == (last, _declared(previous))
    ):
        return
    inherited = {"", *(x.basic_auth_secret for x in (*last.http, *previous.route_options))}
    apply_limit(web, limit, is_private_by_default=False)
    for old in (each for each in stored.http if each.basic_auth_secret not in inherited):
        if route := same_route(old, web.routes):
            route.basic_auth_secret = old.basic_auth_secret


def is_named(lrp: LrpDefinition) -> bool:
    """Whether a router may give the LRP an automatic host name."""
    return lrp.automatic_hostname if lrp.HasField("automatic_hostname") else bool(lrp.ports)


def _declared(config: AppConfig) -> list[HttpRoute]:
    return [_combined([each], each.path) for each in config.route_options if is_protected(each)]


def _add_paths(routes: Routes, limit: Routes) -> None:
    """Add a route for each path that has its own protection."""
    for hostname in sorted({each.hostname for each in routes.http}):
        for model in limit.http[1:]:
            wider = serving_route(routes, hostname, model.path)
            is_new = same_route(HttpRoute(hostname=hostname, path=model.path), routes) is None
            if is_new and wider is not None and _has_app_paths(wider):
                routes.http.append(deepcopy(wider))
                routes.http[-1].path = model.path


def _restrict(route: HttpRoute, model: HttpRoute) -> None:
    own = [] if route.allow_from == CLOSED else [*route.allow_from]
    cannot_prompt = route.protocol == HttpRoute.TLS and model.basic_auth_secret
    if model.allow_from == CLOSED or cannot_prompt:
        route.allow_from[:] = _CLOSED_LIST if own else CLOSED
        return
    route.basic_auth_secret = model.basic_auth_secret or route.basic_auth_secret
    route.allow_from[:] = common_networks(own, model.allow_from) or model.allow_from or own


def _combined(routes: Sequence[HttpRoute], path: str) -> HttpRoute:
    route = combined_protection(routes) or HttpRoute(allow_from=CLOSED)
    route.path = path
    return route


def _has_app_paths(route: HttpRoute) -> bool:
    """Whether the router sees the same paths as the app."""
    return not route.strip_prefix and route.protocol != HttpRoute.TLS


def _path(route: HttpRoute) -> str:
    return route.path.rstrip("/") or "/"
