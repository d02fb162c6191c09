"""Finds the options of HTTP routes, and carries them over to a new definition. Pure."""

from diegod.v1.definition_pb2 import HttpRoute, Routes

#: The fields that select a route and its target. Every other field is an option.
_ADDRESS = ("hostname", "path", "port")
#: The options that restrict who may use a route.
PROTECTION = ("basic_auth_secret", "allow_from")


def option_fields(route: HttpRoute) -> list[str]:
    """Return the names of the options that are set."""
    return [field.name for field, _ in route.ListFields() if field.name not in _ADDRESS]


def has_options(routes: Routes) -> bool:
    return any(option_fields(route) for route in routes.http)


def is_protected(route: HttpRoute) -> bool:
    return any(getattr(route, name) for name in PROTECTION)


def same_route(route: HttpRoute, routes: Routes) -> HttpRoute | None:
    """Return the route in `routes` that has the same host name and path."""
    return next((each for each in routes.http if _key(each) == _key(route)), None)


def _key(route: HttpRoute) -> tuple[str, str]:
    return route.hostname.lower(), route.path.rstrip("/")


def keep_options(routes: Routes, before: Routes) -> None:
    """Give each route without options the ones that it had before."""
    for route in routes.http:
        if not option_fields(route) and (old := same_route(route, before)):
            _copy_options(route, old)


def _copy_options(route: HttpRoute, source: HttpRoute) -> None:
    port = route.port
    route.CopyFrom(source)
    route.port = port
