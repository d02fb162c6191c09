"""The rules by which a replaced HAProxy process forwards requests to the current one. Pure.

After a reload, clients with open connections stay on the old process, whose routes and servers no
longer change. So it applies none of them: it forwards each new request through a unix socket that
every reload hands to the new process. The PROXY protocol carries the client's address, and the
choice of socket says whether the client used TLS.

The current process also forwards requests to itself: those that it has held (`haproxy_hold`), and
before version 3.0 those that need a new connection (`rules.connections`).
"""

from diegod.haproxy.state import ProxyBackend
from diegod.router.rules.connections import NEEDS_NEW_CONNECTION

#: The condition that the client's connection to the router is encrypted.
IS_TLS = "{ var(txn.tls) -m found }"
#: Ends the map value of a route to an HTTP/2 application, whose requests must remain HTTP/2.
HTTP2_MARK = "|h2"
_FORWARDS = "{ var(txn.handover) -m found }"
#: The largest timeout that HAProxy accepts. The current process applies the route's own.
_FOREVER = "24d"


def handover_binds() -> list[str]:
    names = ("handover-http", "handover-https")
    return [f"bind unix@{name}.sock accept-proxy name {name}" for name in names]


def handover_rules() -> list[str]:
    """Return the rules by which a stopping process forwards requests.

    They must precede all other request rules of the frontend, which `allow` skips.
    """
    return [
        "http-request set-var(txn.tls) bool(1) if { ssl_fc } || { so_name handover-https }",
        *_forward("current", "{ stopping }"),
    ]


def new_connection_rules() -> list[str]:
    """Return the rules that forward a request to HAProxy itself for a new connection.

    They must follow the lookup of the route, and precede all rules that change the request.
    """
    is_http1 = f"{{ var(txn.to) -m found }} !{{ var(txn.to) -m end {HTTP2_MARK} }}"
    conditions = (f"{each} !{{ http_first_req }} {is_http1}" for each in NEEDS_NEW_CONNECTION)
    return _forward("itself", " || ".join(conditions))


def _forward(to: str, condition: str) -> list[str]:
    return [
        f"http-request set-var(txn.handover) str({to}) if {condition}",
        f"http-request allow if {_FORWARDS}",
    ]


def handover_choices() -> list[str]:
    """Return the `use_backend` rules for forwarded requests.

    They must precede all other `use_backend` rules. gRPC needs HTTP/2 end to end.
    """
    is_h2 = "{ fc_http_major 2 } !{ req.hdr(upgrade) -m found }"
    is_h2 += " { var(txn.handover) -m str current }"
    return [
        f"use_backend handover-https-h2 if {_FORWARDS} {IS_TLS} {is_h2}",
        f"use_backend handover-https if {_FORWARDS} {IS_TLS}",
        f"use_backend handover-http-h2 if {_FORWARDS} {is_h2}",
        f"use_backend handover-http if {_FORWARDS}",
    ]


def handover_backends() -> dict[str, ProxyBackend]:
    return {
        f"handover-{scheme}{suffix}": ProxyBackend(
            lines=(
                "option http-server-close",
                "http-request set-log-level silent",  # the process that routes it logs it
                "timeout connect 10s",
                f"timeout server {_FOREVER}",
                f"timeout tunnel {_FOREVER}",
                f"server current unix@handover-{scheme}.sock send-proxy-v2{protocol}",
            )
        )
        for scheme in ("http", "https")
        for suffix, protocol in (("", ""), ("-h2", " proto h2"))
    }
