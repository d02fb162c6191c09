"""Sets and removes request and response headers."""

from collections.abc import Iterable, Iterator

from diegod.contracts.routes import HttpRoute
from diegod.haproxy.quoting import format_word, word
from diegod.router.rules.parts import RouteRules


def header_rules(route: HttpRoute, _name: str) -> RouteRules:
    return RouteRules(
        (
            *_lines("http-request", route.options.request_headers),
            *_lines("http-after-response", route.options.response_headers),
        )
    )


def _lines(keyword: str, headers: Iterable[tuple[str, str]]) -> Iterator[str]:
    for name, value in headers:
        if value:
            yield f"{keyword} set-header {word(name)} {format_word(value)}"
        else:
            yield f"{keyword} del-header {word(name)}"
