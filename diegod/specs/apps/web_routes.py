"""Combines the routes of a release with those that its `web` LRP already has. Pure."""

from collections.abc import Callable
from dataclasses import dataclass

from diegod.models.network.route_options import is_protected, same_route
from diegod.models.network.routes import claims, http_claim
from diegod.v1.app_pb2 import AppConfig
from diegod.v1.definition_pb2 import HttpRoute, LrpDefinition, Routes, TcpRoute
from diegod.v1.record_pb2 import DesiredLrp

#: Marks an LRP whose first port a push has made public.
_PUBLIC_TAG = "app.public_port"


@dataclass(frozen=True)
class AppIngress:
    """What the cluster's routers offer to an app."""

    default_hostname: str = ""  # the route of an app that has no other. Empty: none
    #: Whether the routers have a certificate for a host name. Its route then redirects to HTTPS.
    has_certificate: Callable[[str], bool] = lambda hostname: False
    has_router: bool = True
    has_exposure: bool = False  # the cluster applies `public` and `automatic_hostname`


def web_routes(
    config: AppConfig, previous: AppConfig, present: DesiredLrp, ingress: AppIngress
) -> Routes:
    """Return the routes. Routes and options that were set on the LRP directly are retained."""
    stored = Routes() if config.no_route and not previous.no_route else present.definition.routes
    removed = set(claims(previous.routes)) - set(claims(config.routes))
    routes = {_claim(each): each for each in _each(stored) if _claim(each) not in removed}
    for route in _each(config.routes):
        if isinstance(route, HttpRoute):
            routes[_claim(route)] = _with_options(route, previous.routes, stored)
        else:
            routes.setdefault(_claim(route), route)
    if not routes and not config.no_route and ingress.default_hostname:
        default = HttpRoute(hostname=ingress.default_hostname)
        routes[_claim(default)] = default
    for claim in set(present.routes_moved_out) - set(claims(stored)):
        routes.pop(claim, None)
    # The release's own routes come first, so that the first URL is not the default one.
    own = set(claims(config.routes))
    ordered = sorted(routes.values(), key=lambda each: _claim(each) not in own)
    merged = Routes(
        http=[each for each in ordered if isinstance(each, HttpRoute)],
        tcp=[each for each in ordered if isinstance(each, TcpRoute)],
    )
    redirect_to_https(merged, ingress.has_certificate)
    return merged


def set_exposure(
    web: LrpDefinition, config: AppConfig, previous: AppConfig, ingress: AppIngress
) -> None:
    """Give `web` its automatic host name, and a public port while no route leads to it.

    A route's protection is never bypassed, and a value that a user has set is retained.
    """
    if not ingress.has_exposure or not web.ports:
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


def redirect_to_https(routes: Routes, has_certificate: Callable[[str], bool]) -> None:
    """Redirect each route that has a certificate, unless a user has decided otherwise."""
    for http in routes.http:
        is_open = not http.HasField("https_redirect") and http.protocol != HttpRoute.TLS
        if is_open and has_certificate(http.hostname):
            http.https_redirect = True


def _each(routes: Routes) -> list[HttpRoute | TcpRoute]:
    return [*routes.http, *routes.tcp]


def _claim(route: HttpRoute | TcpRoute) -> str:
    if isinstance(route, HttpRoute):
        return http_claim(route.hostname, route.path)
    return next(claims(Routes(tcp=[route])))


def _with_options(route: HttpRoute, previous: Routes, stored: Routes) -> HttpRoute:
    """Return the stored route with the options that have changed since the previous release."""
    if (old := same_route(route, stored)) is None:
        return route
    before = dict((same_route(route, previous) or HttpRoute()).ListFields())
    now = dict(route.ListFields())
    values = {field.name: value for field, value in old.ListFields()}
    for field in before.keys() - now.keys():
        values.pop(field.name, None)
    values |= {field.name: value for field, value in now.items() if before.get(field) != value}
    return HttpRoute(**values)
