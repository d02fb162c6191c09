"""Sends the requests of one client to the same instance.

A cookie names the instance. Clients without the cookie, such as Socket.IO's, are assigned by a
consistent hash of their address. HAProxy's own `cookie` directive is not used: version 2.4 cannot
give a cookie to a server that is added at runtime, and it sends requests to draining servers.
"""

from diegod.contracts.routes import HttpRoute
from diegod.haproxy.quoting import format_word
from diegod.router.rules.parts import RouteRules

#: Only the balancing algorithm of HAProxy 2.6 and later can read a variable.
_HEADER = "X-Diegod-Client"
_NAME_LENGTH = 9


def sticky_rules(route: HttpRoute, name: str) -> RouteRules:
    if not route.options.sticky:
        return RouteRules()
    cookie, ready_map = f"diegod_{name[:_NAME_LENGTH]}", f"{name}-ready.map"
    ready = {t.instance_guid: t.instance_guid for t in route.to.targets if not t.is_draining}
    value = f"{cookie}=%[srv_name]" + format_word(f"; Path={route.path}; HttpOnly; SameSite=Lax")
    is_new = "!{ srv_name,strcmp(txn.sticky) eq 0 }"
    return RouteRules(
        (
            f"balance hdr({_HEADER})",
            "hash-type consistent sdbm avalanche",
            f"http-request set-header {_HEADER} %[var(txn.client)]",
            "http-request set-var(txn.sticky) str(none)",
            f"http-request set-var(txn.sticky) req.cook({cookie}),map_str({ready_map})",
            "use-server %[var(txn.sticky)] unless { var(txn.sticky) -m str none }",
            f"http-response add-header Set-Cookie {value}{format_word('; Secure')}"
            f" if {is_new} {{ var(txn.scheme) -m str https }}",
            f"http-response add-header Set-Cookie {value}"
            f" if {is_new} {{ var(txn.scheme) -m str http }}",
        ),
        maps={ready_map: ready},
        numbers_servers=True,
    )
