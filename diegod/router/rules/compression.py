"""Compresses text responses with gzip."""

from diegod.contracts.routes import HttpRoute
from diegod.router.rules.parts import RouteRules

#: Not text/event-stream, whose events must reach the client at once.
_TYPES = (
    *("text/html", "text/plain", "text/css", "text/javascript", "text/xml", "text/csv"),
    *("text/markdown", "application/javascript", "application/x-javascript", "application/wasm"),
    *("application/json", "application/ld+json", "application/manifest+json"),
    *("application/problem+json", "application/vnd.api+json", "application/geo+json"),
    *("application/graphql-response+json", "application/xml", "application/xhtml+xml"),
    *("application/rss+xml", "application/atom+xml", "image/svg+xml", "font/ttf", "font/otf"),
)


def compression_rules(route: HttpRoute, _name: str) -> RouteRules:
    if not route.options.compress:
        return RouteRules()
    return RouteRules(("compression algo gzip", f"compression type {' '.join(_TYPES)}"))
