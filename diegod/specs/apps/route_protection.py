"""Ensures that new routes of an app do not bypass the protection of its earlier routes. Pure."""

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


def check_protection(before: Routes, after: Routes) -> None:
    """Raise AppConfigError if `after` serves without protection what `before` protects."""
    added = [each for each in _forwarding(after) if same_route(each, before) is None]
    for old in filter(is_protected, _forwarding(before)):
        was_open = _open_hosts(before, old.path)
        is_open = _open_hosts(after, old.path)
        successors = [each for each in added if _covers(each, old.path)]
        is_replaced = (
            same_route(old, after) is None and successors and not any(map(is_protected, successors))
        )
        opens_below = any(
            not is_protected(each) and _serving(before, each.hostname, each.path) == old
            for each in added
        )
        if (is_open and not was_open) or old.hostname in is_open or is_replaced or opens_below:
            options = [OPTION_NAMES[name] for name in PROTECTION if getattr(old, name)]
            unset = " ".join(f"--unset {each}" for each in options)
            raise AppConfigError(
                f"{route_name(old)} is protected by {' and '.join(options)}, but the new routes "
                "would serve it without protection. Give them `options` in manifest.yml, or first "
                f"remove the protection: diegod route set {route_name(old)} {unset}"
            )


def _open_hosts(routes: Routes, path: str) -> set[str]:
    """Return the host names at which any client reaches `path`. "" is any other way to it."""
    forwarding = _forwarding(routes)
    serving = filter(None, (_serving(routes, each.hostname, path) for each in forwarding))
    hosts = {each.hostname for each in serving if not (is_protected(each) or each.redirect_to)}
    # An automatic host name has the protection of all routes for a path.
    is_closed = any(is_protected(x) and (x.strip_prefix or _covers(x, path)) for x in forwarding)
    return hosts if is_closed and not routes.tcp else hosts | {""}


def _serving(routes: Routes, hostname: str, path: str) -> HttpRoute | None:
    matching = (each for each in routes.http if each.hostname == hostname and _covers(each, path))
    return max(matching, key=lambda each: len(each.path), default=None)


def _covers(route: HttpRoute, path: str) -> bool:
    return f"{path.rstrip('/')}/".startswith(f"{route.path.rstrip('/')}/")


def _forwarding(routes: Routes) -> list[HttpRoute]:
    return [each for each in routes.http if not each.redirect_to]
