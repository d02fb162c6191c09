"""Finds and edits the options of HTTP routes, and carries them over to a new definition."""

from collections.abc import Sequence

from diegod.v1.definition_pb2 import HttpRoute, Routes

#: The fields that select a route and its target, and the default that a new route gets.
_NOT_OPTIONS = ("hostname", "path", "port", "https_redirect_when_certified")
#: The options that restrict who may use a route.
PROTECTION = ("basic_auth_secret", "allow_from")
#: The allow-list entry of a closed route. It is in the discard prefix, so no client has it.
NO_CLIENT = "100::/128"


def option_fields(route: HttpRoute) -> list[str]:
    """Return the names of the options that are set."""
    return [field.name for field, _ in route.ListFields() if field.name not in _NOT_OPTIONS]


def has_options(routes: Routes) -> bool:
    return any(option_fields(route) for route in routes.http)


def is_protected(route: HttpRoute) -> bool:
    return any(getattr(route, name) for name in PROTECTION)


def essential_fields(route: HttpRoute) -> list[str]:
    """Return the options without which the route would be unsafe, or would send wrong requests."""
    return [
        name
        for name in option_fields(route)
        if name in (*PROTECTION, "strip_prefix")
        or (name == "protocol" and route.protocol == HttpRoute.TLS)
    ]


def same_route(route: HttpRoute, routes: Routes) -> HttpRoute | None:
    """Return the route in `routes` that has the same host name and path."""
    return next((each for each in routes.http if _key(each) == _key(route)), None)


def _key(route: HttpRoute) -> tuple[str, str]:
    return route.hostname.lower(), route.path.rstrip("/")


def add_redirect(routes: Routes, target: HttpRoute, host: str) -> None:
    """Redirect `host` to the route `target`. Add a route for `host` if it has none.

    Raise ValueError if the target's host name is a wildcard.
    """
    if target.hostname.startswith("*."):
        raise ValueError(f"cannot redirect to {target.hostname}, because it is a wildcard")
    new = HttpRoute(hostname=host, path=target.path, port=target.port)
    new.https_redirect_when_certified = target.https_redirect_when_certified
    for field in ("https_redirect", "hsts_ms"):
        if target.HasField(field):
            setattr(new, field, getattr(target, field))
    if (route := same_route(new, routes)) is None:
        routes.http.append(new)
        route = routes.http[-1]
    route.redirect_to = target.hostname


def redirects_to(route: HttpRoute, target: HttpRoute) -> bool:
    """Whether `route` is one that `add_redirect` adds for `target`."""
    return (route.redirect_to, route.path.rstrip("/")) == _key(target)


def keep_options(routes: Routes, before: Routes) -> None:
    """Copy the options of the matching route in `before` to each route that has no options."""
    for route in routes.http:
        if not option_fields(route) and (old := same_route(route, before)):
            _copy_options(route, old)


def redirect_new_routes(routes: Routes, before: Routes) -> None:
    """Make each route that `before` lacks redirect to HTTPS once it has a certificate."""
    for route in filter(_has_default_redirect, routes.http):
        route.https_redirect_when_certified |= same_route(route, before) is None


def keep_redirects(routes: Routes, before: Routes) -> None:
    """Retain the redirect that each route got when it was new."""
    for route in filter(_has_default_redirect, routes.http):
        if old := same_route(route, before):
            route.https_redirect_when_certified |= old.https_redirect_when_certified


def _has_default_redirect(route: HttpRoute) -> bool:
    return not route.HasField("https_redirect") and route.protocol != HttpRoute.TLS


def keep_protection(routes: Routes, before: Routes, ports: Sequence[int]) -> list[HttpRoute]:
    """Copy the access restrictions of `before` to `routes`, and return the routes that changed.

    The restrictions are basic authentication and `allow_from`. A restricted route that is missing
    from `routes` is added, because a route with a shorter path would otherwise receive its
    requests. `ports` are the container ports of the definition that contains `routes`.
    """
    changed = []
    for old in filter(is_protected, before.http if ports else ()):
        route = same_route(old, routes) or routes.http.add()
        unchanged = HttpRoute()
        unchanged.CopyFrom(route)
        if not route.hostname:
            route.CopyFrom(old)
            route.port = old.port if old.port in ports else ports[0]
        elif route.protocol == HttpRoute.TLS and old.basic_auth_secret:
            _copy_options(route, old)  # passthrough cannot check a password
        else:
            route.basic_auth_secret = old.basic_auth_secret or route.basic_auth_secret
            route.allow_from[:] = [*(old.allow_from or route.allow_from)]
        if route != unchanged:
            changed.append(route)
    return changed


def _copy_options(route: HttpRoute, source: HttpRoute) -> None:
    port = route.port
    route.CopyFrom(source)
    route.port = port
