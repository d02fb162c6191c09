"""Converts the options of a stored route to the form that emitters receive. Pure."""

from collections.abc import Collection, Mapping
from typing import Literal

from diegod.contracts.routes import ClientRateLimit, HttpOptions
from diegod.models.network.certificate_states import is_covered
from diegod.v1.definition_pb2 import HttpRoute

_MB = 1024 * 1024
_RATE_PERIOD_MS = 1000
_PROTOCOLS: Mapping[int, Literal["http1", "http2", "tls"]] = {
    HttpRoute.HTTP1: "http1",
    HttpRoute.HTTP2: "http2",
    HttpRoute.TLS: "tls",
}


def options_of(route: HttpRoute, certified: Collection[str] = ()) -> HttpOptions:
    """Convert a stored route's options. `certified`: the names of the router's certificates.

    The route table adds `basic_auth`, `maintenance` and `protected_paths`.
    """
    return HttpOptions(
        https_redirect=_https_redirect(route, certified),
        hsts_s=-(-route.hsts_ms // 1000) if route.HasField("hsts_ms") else None,
        redirect_to=route.redirect_to,
        sticky=route.sticky,
        compress=route.compress,
        strip_prefix=route.strip_prefix,
        request_headers=tuple(sorted(route.request_headers.items())),
        response_headers=tuple(sorted(route.response_headers.items())),
        timeout_ms=route.timeout_ms,
        websocket_timeout_ms=route.websocket_timeout_ms,
        max_body_bytes=route.max_body_mb * _MB,
        protocol=_PROTOCOLS[route.protocol],
        allow_from=tuple(route.allow_from),
        rate_limit=_rate_limit(route),
        error_pages=tuple(sorted(route.error_pages.items())),
        close_connections=route.close_connections,
    )


def _https_redirect(route: HttpRoute, certified: Collection[str]) -> bool | None:
    if route.HasField("https_redirect"):
        return route.https_redirect
    is_deferred = route.https_redirect_when_certified and route.protocol != HttpRoute.TLS
    return True if is_deferred and is_covered(route.hostname, certified) else None


def _rate_limit(route: HttpRoute) -> ClientRateLimit | None:
    limit = route.rate_limit
    if not limit.requests:
        return None
    period_ms = limit.period_ms or _RATE_PERIOD_MS
    return ClientRateLimit(limit.requests, period_ms, f"{route.hostname}{route.path}")
