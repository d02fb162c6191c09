"""A route that sets every option, for tests of round trips."""

from diegod.v1.definition_pb2 import HttpRoute


def every_option() -> HttpRoute:
    return HttpRoute(
        hostname="shop.example.com",
        path="/api",
        port=8080,
        https_redirect=False,
        hsts_ms=365 * 86_400_000,
        redirect_to="example.com",
        sticky=True,
        compress=True,
        strip_prefix=True,
        close_connections=True,
        request_headers={"X-Token": "hush $HOME", "X-Debug": ""},
        response_headers={"X-Count": "010", "Server": ""},
        timeout_ms=1500,
        websocket_timeout_ms=3_600_000,
        max_body_mb=1024,
        protocol=HttpRoute.HTTP2,
        basic_auth_secret="staff",
        allow_from=["192.0.2.0/24", "2001:db8::1"],
        rate_limit={"requests": 100, "period_ms": 60_000},
        error_pages={502: "<p>Später: ${a}</p>\n", 503: "<p>\n  b\n</p>"},
    )
