"""Converts the routes of a running app to the keys of a manifest. Pure."""

from copy import deepcopy
from typing import Any

from diegod.models.network.route_option_text import OPTION_NAMES, option_texts
from diegod.models.network.route_options import is_protected, option_fields
from diegod.models.network.routes import route_name
from diegod.specs.apps.export_inputs import Placeholder, Placeholders, RunningApp
from diegod.specs.apps.procfile import WEB
from diegod.v1.definition_pb2 import HttpRoute, LrpDefinition


def exported_routes(app: RunningApp, placeholders: Placeholders) -> dict[str, Any]:
    config, automatic = app.release.config, app.ingress.default_hostname
    routes = app.definitions.get(WEB, LrpDefinition()).routes
    http = [_explicit(app, x) for x in routes.http if not is_redundant(app, x)]
    shared = next((each for each in config.route_options if not each.hostname), HttpRoute())
    if [*map(route_name, http)] == [automatic] and not routes.tcp:
        shared = http.pop()
    common = [
        name
        for name in option_fields(shared)
        if all(name in option_fields(x) and getattr(x, name) == getattr(shared, name) for x in http)
    ]
    is_needed = automatic and any(automatic in (x.hostname, x.redirect_to) for x in http)
    host = placeholders.add("automatic-host", automatic).name if is_needed else ""
    entries: list[dict[str, Any]] = []
    for route in http:
        options = _options(
            route, [x for x in option_fields(route) if x not in common], placeholders
        )
        if host and options.get("redirect-to") == automatic:
            options["redirect-to"] = Placeholder(host)
        path = route.path.rstrip("/")
        name = Placeholder(host, path) if route.hostname == automatic else route_name(route)
        entries.append({"route": name, "options": options})
    entries += [{"route": f"tcp:{each.external_port}"} for each in routes.tcp]
    return {
        "no-route": (config.no_route and not routes.ByteSize()) or None,
        "route-options": _options(shared, common, placeholders),
        "routes": entries,
    }


def is_redundant(app: RunningApp, route: HttpRoute) -> bool:
    """Whether it is the default route of a first push, which the routers also serve without it."""
    automatic, routes = app.ingress.default_hostname, app.definitions[WEB].routes.http
    if route_name(route) != automatic or option_fields(_explicit(app, route)):
        return False
    others = [each for each in routes if each != route]
    return bool(others) and not any(is_protected(x) or x.hostname == automatic for x in others)


def _explicit(app: RunningApp, route: HttpRoute) -> HttpRoute:
    """Omit the redirect that a push adds, because another cluster may have no certificate."""
    route, declared = deepcopy(route), app.release.config.manifest.route_options
    is_declared = any(x.https_redirect and x.hostname in ("", route.hostname) for x in declared)
    if route.https_redirect and app.ingress.has_certificate(route.hostname) and not is_declared:
        route.ClearField("https_redirect")
    return route


def _options(route: HttpRoute, fields: list[str], placeholders: Placeholders) -> dict[str, Any]:
    texts, options = dict(option_texts(route)), {}
    for field in fields:
        key, value = OPTION_NAMES[field], getattr(route, field)
        if field == "request_headers":
            value = {
                x: value[x] and placeholders.add(f"header.{x}", "value") for x in sorted(value)
            }
        elif field in ("response_headers", "error_pages"):
            value = {str(name): value[name] for name in sorted(value)}
        elif field == "allow_from":
            value = [*value]
        elif field.endswith("_ms") or field in ("protocol", "rate_limit"):
            value = texts[key]
        options[key] = value
    return options
