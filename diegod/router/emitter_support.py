"""Restricts the route table to the options that one emitter supports. Pure.

An emitter of an interface version before 1.5 would ignore every option. It still serves a route
whose options are conveniences. A route that needs its options is withheld: it stays in the table
without targets, so that no shorter path, wildcard or catch-all receives its requests.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace

from diegod.contracts.routes import (
    ALL_OPTIONS,
    HttpOptions,
    HttpRoute,
    RouteTable,
    ServicePort,
    SupportsRouteOptions,
)
from diegod.models.network.claims import wildcard_over
from diegod.models.network.route_option_text import OPTION_NAMES

_DEFAULTS = HttpOptions()
_PROTECTION = ("basic_auth", "allow_from", "protected_paths")
_ESSENTIAL = (*_PROTECTION, "maintenance", "strip_prefix")
#: Field of a stored route -> the field of `HttpOptions`, where the names differ.
_RENAMED = {"hsts_ms": "hsts_s", "max_body_mb": "max_body_bytes", "basic_auth_secret": "basic_auth"}


@dataclass(frozen=True)
class RestrictedTable:
    table: RouteTable
    problems: Mapping[str, str]  # by the host name of a withheld route


def options_of_emitter(emitter: object) -> frozenset[str]:
    return frozenset(emitter.supported_options if isinstance(emitter, SupportsRouteOptions) else ())


def unsupported_route_fields(supported: Collection[str]) -> list[str]:
    """Return the fields of a stored route that an emitter with these options does not apply."""
    return [name for name in OPTION_NAMES if _RENAMED.get(name, name) not in supported]


def restricted(table: RouteTable, supported: Collection[str]) -> RestrictedTable:
    unsupported = sorted(ALL_OPTIONS.difference(supported))
    if not unsupported:
        return RestrictedTable(table, {})
    restricted_hosts = {
        each.hostname for each in table.http if each.options.basic_auth or each.options.allow_from
    }
    # A rate limit also causes `protected_paths`, but does not restrict who may use a route.
    others = [name for name in unsupported if name != "protected_paths"]
    missing = [
        _missing(route.options, unsupported if route.hostname in restricted_hosts else others)
        for route in table.http
    ]
    # A proxy may ignore a route without targets. The same LRP's other routes must not match then.
    unsafe = {
        (route.to.process_guid, host)
        for route, names in zip(table.http, missing, strict=True)
        if any(name in _PROTECTION for name in names)
        for host in (route.hostname, wildcard_over(route.hostname))
    }
    routes, problems = [], {}
    closed: dict[ServicePort, None] = {}
    for route, names in zip(table.http, missing, strict=True):
        if names or (route.to.process_guid, route.hostname) in unsafe:
            port = replace(route.to, name="withheld", port=0, targets=())
            closed[port] = None
            routes.append(HttpRoute(route.hostname, route.path, port))
            if names or route.hostname not in problems:
                problems[route.hostname] = _problem(route, names)
        else:
            defaults = {name: getattr(_DEFAULTS, name) for name in unsupported}
            routes.append(replace(route, options=replace(route.options, **defaults)))
    return RestrictedTable(
        replace(table, ports=(*table.ports, *closed), http=tuple(routes)), problems
    )


def _missing(options: HttpOptions, unsupported: Collection[str]) -> list[str]:
    """Return the options that the route needs and the emitter lacks."""
    needed = (*_ESSENTIAL, "protocol") if options.protocol == "tls" else _ESSENTIAL
    return [name for name in needed if name in unsupported and getattr(options, name)]


def _problem(route: HttpRoute, missing: Collection[str]) -> str:
    what = ", ".join(missing) or "the protection of another route to the same LRP"
    name = f"{route.hostname}{route.path.rstrip('/')}"
    return f"{name} is not served, because this emitter does not support {what}"
