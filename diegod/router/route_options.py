"""Converts the options of a stored route to the form that emitters receive. Pure."""

from collections.abc import Mapping
from typing import Literal

from diegod.contracts.routes import HttpOptions
from diegod.v1.definition_pb2 import HttpRoute

_MB = 1024 * 1024
_PROTOCOLS: Mapping[int, Literal["http1", "http2", "tls"]] = {
    HttpRoute.HTTP1: "http1",
    HttpRoute.HTTP2: "http2",
    HttpRoute.TLS: "tls",
}


def options_of(route: HttpRoute) -> HttpOptions:
    return HttpOptions(
        https_redirect=route.https_redirect if route.HasField("https_redirect") else None,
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
    )
