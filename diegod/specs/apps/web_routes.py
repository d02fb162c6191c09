"""Combines the routes of a release with those that its `web` LRP already has. Pure."""

from collections.abc import Callable
from copy import deepcopy
from dataclasses import dataclass
from typing import Any

from diegod.models.network.route_options import PROTECTION, is_protected, same_route
from diegod.models.network.routes import claims, http_claim
from diegod.specs.apps.config import AppConfigError
from diegod.specs.apps.procfile import WEB
from diegod.specs.apps.route_protection import check_protection, common_protection
from diegod.v1.app_pb2 import AppConfig
from diegod.v1.definition_pb2 import HttpRoute, LrpDefinition, Routes, TcpRoute
from diegod.v1.record_pb2 import DesiredLrp

#: Marks an LRP whose first port a push has made public.
_PUBLIC_TAG = "app.public_port"
#: The fields that a route does not pass on to the one that replaces it.
_NOT_INHERITED = ("hostname", "path", "protocol", "https_redirect", "hsts_ms")


@dataclass(frozen=True)
class AppIngress:
    """What the cluster's routers offer to an app."""

    default_hostname: str = ""  # the route of an app that has no other. Empty: none
    #: Whether the routers have a certificate for a host name. Its route then redirects to HTTPS.
    has_certificate: Callable[[str], bool] = lambda hostname: False
    has_router: bool = True


def web_routes(
    config: AppConfig, previous: AppConfig, present: DesiredLrp, ingress: AppIngress
) -> Routes:
    """Return the routes. Routes and options that were set on the LRP directly are retained.

    Raise AppConfigError if they would serve a protected app without its protection.
    """
    stored = Routes() if config.no_route and not previous.no_route else present.definition.routes
    removed = {*claims(previous.routes)} - {*claims(config.routes), *previous.adopted_routes}
    routes = {_claim(each): each for each in _each(stored) if _claim(each) not in removed}
    for route in _each(config.routes):
        routes.setdefault(_claim(route), route)
    default = HttpRoute(hostname=ingress.default_hostname)
    is_spare = config.routes.http and not same_route(default, config.routes)
    if (
        is_spare
        and _protected_routes(config)
        and not is_protected(same_route(default, stored) or default)
    ):
        routes.pop(_claim(default), None)  # as an automatic host name, it has their protection
    if not routes and not config.no_route and ingress.default_hostname:
        routes[_claim(default)] = default
    for claim in set(present.routes_moved_out) - set(claims(stored)):
        routes.pop(claim, None)
    # The release's own routes come first, so that the first URL is not the default one.
    own = set(claims(config.routes))
    ordered = sorted(routes.values(), key=lambda each: _claim(each) not in own)
    before, previous = _last_applied(stored, previous)
    if not before.http:  # flags can replace the manifest's routes at the first push
        before = Routes(http=[x for x in _protected_routes(config) if _claim(x) not in own])
    replaced = [each for each in before.http if _claim(each) not in routes]
    http = (each for each in ordered if isinstance(each, HttpRoute))
    merged = Routes(
        http=[_with_options(each, config, previous, before, replaced) for each in http],
        tcp=[each for each in ordered if isinstance(each, TcpRoute)],
    )
    if not config.no_route:
        check_protection(before, merged)
        if not merged.http and any(is_protected(x) for x in config.route_options if not x.hostname):
            raise AppConfigError("the app has no route that could protect it. Specify --route HOST")
    redirect_to_https(merged, ingress)
    return merged


def set_exposure(
    web: LrpDefinition, config: AppConfig, previous: AppConfig, ingress: AppIngress
) -> None:
    """Give `web` its automatic host name, and a public port while it has no route.

    A route's protection is never bypassed, and a value that a user has set is retained.
    """
    if not web.ports:
        return
    if config.no_route != previous.no_route or not web.HasField("automatic_hostname"):
        web.automatic_hostname = not config.no_route
    port, routes = web.ports[0], web.routes
    if web.metric_tags.pop(_PUBLIC_TAG, None):
        port.ClearField("public")
    is_routed = ingress.has_router and (routes.http or routes.tcp)
    is_closed = config.no_route or any(map(is_protected, routes.http))
    if not (is_routed or is_closed or port.HasField("public") or port.host_port):
        port.public, web.metric_tags[_PUBLIC_TAG] = True, "no route"


def redirect_to_https(routes: Routes, ingress: AppIngress) -> None:
    """Redirect each route once it has a certificate, unless a user has decided otherwise."""
    for http in routes.http:
        is_open = not http.HasField("https_redirect") and http.protocol != HttpRoute.TLS
        if is_open and ingress.has_certificate(http.hostname):
            http.https_redirect, is_open = True, False
        http.https_redirect_when_certified = is_open


def _each(routes: Routes) -> list[HttpRoute | TcpRoute]:
    return [*routes.http, *routes.tcp]


def _claim(route: HttpRoute | TcpRoute) -> str:
    if isinstance(route, HttpRoute):
        return http_claim(route.hostname, route.path)
    return next(claims(Routes(tcp=[route])))


def _with_options(
    route: HttpRoute,
    config: AppConfig,
    previous: AppConfig,
    stored: Routes,
    replaced: list[HttpRoute],
) -> HttpRoute:
    """Return the stored route with the options that have changed since the previous release.

    A release never removes protection: only `route set --unset` does.
    """
    now, before = _declared(route, config), _declared(route, previous)
    if (old := same_route(route, stored)) is None:
        if "redirect_to" in now:
            return HttpRoute(**_values(route) | now)
        known = same_route(route, Routes(http=previous.removed_routes)) or HttpRoute()
        values = now | _values(known) | _inherited(route, stored, replaced) | _values(route)
    else:
        dropped = before.keys() - now.keys() - {*PROTECTION}
        values = {name: value for name, value in _values(old).items() if name not in dropped}
    return HttpRoute(**values | {k: v for k, v in now.items() if before.get(k) != v})


def _last_applied(stored: Routes, previous: AppConfig) -> tuple[Routes, AppConfig]:
    """Return the routes that `web` had last, and the configuration with their declared options."""
    last = next((each for each in previous.removed_processes if each.process.type == WEB), None)
    if last is None:
        return stored, previous
    applied = deepcopy(previous)
    del applied.route_options[:]
    applied.route_options.extend(last.route_options)
    return (stored if stored.http else last.definition.routes), applied


def _protected_routes(config: AppConfig) -> list[HttpRoute]:
    return [each for each in config.route_options if each.hostname and is_protected(each)]


def _declared(route: HttpRoute, config: AppConfig) -> dict[str, Any]:
    """Return the options that a release specifies for a route."""
    options = Routes(http=config.route_options)
    layers = (
        same_route(HttpRoute(), options),
        same_route(route, config.routes),
        same_route(route, options),
    )
    values = {name: value for each in filter(None, layers) for name, value in _values(each).items()}
    return {name: value for name, value in values.items() if name not in ("hostname", "path")}


def _inherited(route: HttpRoute, stored: Routes, replaced: list[HttpRoute]) -> dict[str, Any]:
    """Return a new route's options: those of the replaced route, or the common protection."""
    path = route.path.rstrip("/")
    same_path = [
        each for each in replaced if each.path.rstrip("/") == path and not each.redirect_to
    ]
    source = same_path[0] if len(same_path) == 1 else common_protection(stored)
    return {name: value for name, value in _values(source).items() if name not in _NOT_INHERITED}


def _values(route: HttpRoute) -> dict[str, Any]:
    return {field.name: value for field, value in route.ListFields()}
