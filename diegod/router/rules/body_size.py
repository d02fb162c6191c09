"""Rejects requests whose body is too large.

HAProxy cannot count a body while it forwards it. So a request without Content-Length is accepted
only if the whole request fits in HAProxy's buffer, and a larger one gets status 411.
"""

from diegod.contracts.routes import HttpRoute
from diegod.router.rules.parts import RouteRules

#: The size of headers and body together. The smallest buffer that a router can have holds 16 KiB.
UNDECLARED_BYTES_MAX = 16 * 1024
_WAIT = "30s"
_REASON = "http-request set-var(txn.reason) str({}) if {}"


def body_size_rules(route: HttpRoute, _name: str) -> RouteRules:
    limit = route.options.max_body_bytes
    if not limit:
        return RouteRules()
    is_too_large = f"{{ req.hdr(content-length) -m int gt {limit} }}"  # hdr_val wraps at 32 bits
    is_undeclared = "!{ req.hdr(content-length) -m found }"
    if route.options.protocol == "http2":  # gRPC streams have no length; servers limit each message
        is_undeclared += " !{ req.hdr(content-type) -m beg application/grpc }"
    # An HTTP/2 request for a WebSocket does not end after its headers.
    must_wait = (
        f"{is_undeclared} !{{ req.hdr(upgrade) -m found }} || {is_undeclared} {{ fc_http_major 1 }}"
    )
    is_incomplete = (
        f"{is_undeclared} {{ req.body_len gt 0 }} {{ req.len gt {UNDECLARED_BYTES_MAX} }}"
    )
    return RouteRules(
        (
            _REASON.format("body_size", is_too_large),
            f"http-request deny deny_status 413 if {is_too_large}",
            f"http-request wait-for-body time {_WAIT} if {must_wait}",
            _REASON.format("length_required", is_incomplete),
            "http-request return status 411 content-type text/plain"
            f' string "a request of this size needs a Content-Length header\\n" if {is_incomplete}',
        )
    )
