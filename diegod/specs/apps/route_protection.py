"""Ensures that new routes of an app do not bypass the protection of its earlier routes. Pure."""

from collections.abc import Sequence
from copy import deepcopy
from functools import reduce
from ipaddress import ip_network
from itertools import product

from diegod.models.network.route_option_text import OPTION_NAMES
from diegod.models.network.route_options import PROTECTION, is_protected, same_route
from diegod.models.network.routes import route_name
from diegod.specs.apps.config import AppConfigError
from diegod.v1.definition_pb2 import HttpRoute, Routes


def common_protection(routes: Routes) -> HttpRoute:
    """Return a route with only the protection that all of these routes have."""
    first, *others = _forwarding(routes) or [HttpRoute()]
    values = {name: getattr(first, name) for name in PROTECTION}
    return HttpRoute(**{k: v for k, v in values.items() if all(getattr(x, k) == v for x in others)})


def combined_protection(routes: Sequence[HttpRoute]) -> HttpRoute | None:
    """Return a route for only the clients that every route allows, or None if they conflict."""
    secrets = {each.basic_auth_secret for each in routes} - {""}
    lists = [[*each.allow_from] for each in routes if each.allow_from]
    networks = reduce(common_networks, lists) if lists else []
    if len(secrets) > 1 or (lists and not networks):
        return None
    return HttpRoute(basic_auth_secret="".join(secrets), allow_from=networks)


def routes_of_host(hostname: str, routes: Routes) -> list[HttpRoute]:
    """Return the routes for an additional host name: / and each path that `routes` protects."""
    added, protected = (
        {"/": HttpRoute(hostname=hostname)},
        [*filter(is_protected, _forwarding(routes))],
    )
    for path in sorted({each.path or "/" for each in protected}):
        same = [each for each in protected if (each.path or "/") == path]
        if (route := combined_protection(same)) is not None:
            route.hostname, route.path = hostname, path
            route.port, route.strip_prefix = same[0].port, same[0].strip_prefix
            added[path] = route
    return [*added.values()]


def common_networks(first: Sequence[str], second: Sequence[str]) -> list[str]:
    """Return the intersection of two allow-lists. That is `first` if `second` includes it."""
    others, common = {each: ip_network(each) for each in second}, []
    for text, network in ((each, ip_network(each)) for each in first):
        shared = [text] if text in others else [k for k, v in others.items() if v.overlaps(network)]
        is_included = any(others[each].prefixlen <= network.prefixlen for each in shared)
        common += [text] if is_included else shared
    return common


def check_protection(before: Routes, after: Routes) -> None:
    """Raise AppConfigError if `after` serves without protection what `before` protects."""
    for name in PROTECTION:
        old, new, option = _only(name, before), _only(name, after), OPTION_NAMES[name]
        for route in filter(is_protected, _forwarding(old)):
            if _is_bypassed(route, old, new):
                raise AppConfigError(
                    f"{route_name(route)} is protected by {option}, but the new routes would serve "
                    "it without that. Give them `options` in manifest.yml, or first remove the "
                    f"protection: diegod route set {route_name(route)} --unset {option}"
                )


def _only(name: str, routes: Routes) -> Routes:
    """Return a copy with one kind of protection: an allow-list does not replace a password."""
    copy = deepcopy(routes)
    for route, other in product(copy.http, {*PROTECTION} - {name}):
        route.ClearField(other)  # type: ignore[arg-type]
    return copy


def _is_bypassed(old: HttpRoute, before: Routes, after: Routes) -> bool:
    if _is_open(after, old.path) and not _is_open(before, old.path):
        return True
    added = [each for each in _forwarding(after) if same_route(each, before) is None]
    if any(not is_protected(x) and serving_route(before, x.hostname, x.path) == old for x in added):
        return True
    if same_route(old, after) is not None:
        return False
    if (shorter := serving_route(after, old.hostname, old.path)) and not shorter.redirect_to:
        return any(getattr(shorter, name) != getattr(old, name) for name in PROTECTION)
    successors = [each for each in added if covers(each, old.path)]
    return bool(successors) and not any(map(is_protected, successors))


def _is_open(routes: Routes, path: str) -> bool:
    """Whether any client reaches `path` in some way."""
    forwarding = _forwarding(routes)
    serving = filter(None, (serving_route(routes, each.hostname, path) for each in forwarding))
    if routes.tcp or not all(is_protected(each) or each.redirect_to for each in serving):
        return True
    # An automatic host name has the protection of all routes for a path.
    return not any(is_protected(x) and (x.strip_prefix or covers(x, path)) for x in forwarding)


def serving_route(routes: Routes, hostname: str, path: str) -> HttpRoute | None:
    matching = (each for each in routes.http if each.hostname == hostname and covers(each, path))
    return max(matching, key=lambda each: len(each.path), default=None)


def covers(route: HttpRoute, path: str) -> bool:
    return f"{path.rstrip('/')}/".startswith(f"{route.path.rstrip('/')}/")


def _forwarding(routes: Routes) -> list[HttpRoute]:
    return [each for each in routes.http if not each.redirect_to]
