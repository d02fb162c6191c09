"""Builds the defaults and the frontends of a router's HAProxy. Pure."""

from dataclasses import dataclass, field

from diegod.contracts.routes import TcpRoute
from diegod.haproxy.state import IDLE_CLOSE_ON_RESPONSE, place
from diegod.router import haproxy_hold as hold
from diegod.router import haproxy_passthrough as passthrough
from diegod.router.access_log import log_format
from diegod.router.haproxy_backends import tcp_backend
from diegod.router.haproxy_certificates import CERTIFICATE_LIST
from diegod.router.haproxy_forwarded import client_rules, header_rules
from diegod.router.haproxy_handover import (
    IS_TLS,
    handover_binds,
    handover_choices,
    handover_rules,
    new_connection_rules,
)
from diegod.router.rules import connections
from diegod.router.rules.https import HttpsDefaults

#: The timeouts limit how long an application may take to respond, and a client to read.
DEFAULTS = """
defaults
    mode http
    balance roundrobin
    timeout connect 1s
    timeout client 1h
    timeout server 1h
    timeout http-request 30s
    timeout http-keep-alive 60s
    timeout tunnel 1d
    timeout client-fin 30s
    timeout server-fin 30s
    option clitcpka
    option srvtcpka
    option redispatch 1
    retries 4
"""

#: The ACME challenge response depends only on the account, so every router can send it.
_CHALLENGE = (
    "    http-request return status 200 content-type text/plain"
    ' lf-string "%%[path,field(4,/)].%s"'
    " if { path_reg ^/\\.well-known/acme-challenge/[A-Za-z0-9_-]+$ }"
)

#: With "Host: web.test/public", a request for /admin would match the route of /public.
_HAS_INVALID_HOST = "{ req.fhdr(host) -m sub / , }"
HEADER_KB = 64
_HEADER_LINES_MAX = 1024
_BYTES_PER_HEADER_LINE = 8
#: The part of a buffer that is reserved for the headers that the router adds.
_REWRITE_KB = 16


@dataclass(frozen=True)
class Listeners:
    """The addresses, ports and options of the frontends."""

    address: str
    http_port: int
    https_port: int = 0  # 0 if there are no certificates
    accept_proxy: bool = False  # peers send the client's address with the PROXY protocol
    trusted_proxies: tuple[str, ...] = ()  # their X-Forwarded-For header is trusted
    ipv6_ports: frozenset[int] = frozenset()  # these also listen on all IPv6 addresses
    max_header_kb: int = HEADER_KB  # of a request or a response
    strict_sni: bool = False  # reject TLS handshakes for names without a certificate
    placeholder: str = field(default="", repr=False)  # the certificate for those names
    passthrough_port: int = 0  # the HTTPS port while a route has TLS passthrough, or 0
    has_access_log: bool = False
    https_defaults: HttpsDefaults = field(default_factory=HttpsDefaults)
    has_pool_names: bool = False  # HAProxy supports them; see `rules.connections`
    has_lua: bool = False  # HAProxy was built with it; see `haproxy_hold`

    @property
    def ports(self) -> frozenset[int]:
        return frozenset({self.http_port, self.https_port} - {0})

    def binds(self, port: int, options: str = "") -> list[str]:
        """Return the `bind` lines for a port.

        IPv6 has its own socket, so that IPv4 clients do not appear as ::ffff:192.0.2.1.
        """
        places = [place(self.address, port)]
        if port in self.ipv6_ports:
            places.append(f"{place('::', port)} v6only")
        proxy = " accept-proxy" if self.accept_proxy else ""
        return [f"    bind {each}{proxy} {options}".rstrip() for each in places]


def buffer_lines(max_header_kb: int) -> tuple[str, ...]:
    """Return the buffer settings for `global`. A message's headers must fit in one buffer."""
    size = (max_header_kb + _REWRITE_KB) * 1024 + _HEADER_LINES_MAX * _BYTES_PER_HEADER_LINE
    return (
        f"tune.bufsize {size}",
        f"tune.maxrewrite {_REWRITE_KB * 1024}",
        f"tune.http.maxhdr {_HEADER_LINES_MAX}",
    )


def http_frontend(
    listeners: Listeners, map_file: str, acme_thumbprint: str, names_file: str = ""
) -> list[str]:
    """Build the HTTP frontend.

    `names_file` is the map of server names, if a route has TLS passthrough.
    """
    lines = ["frontend http", *listeners.binds(listeners.http_port)]
    if listeners.https_port:
        tls = f"ssl crt-list {CERTIFICATE_LIST} alpn h2,http/1.1"
        tls += " strict-sni" if listeners.strict_sni else ""
        lines += [] if names_file else listeners.binds(listeners.https_port, tls)
        lines.append(passthrough.termination_bind(tls))
    challenge = _CHALLENGE % acme_thumbprint
    if names_file:  # an application with its own certificate answers its own challenges
        challenge += f" !{passthrough.IS_PASSTHROUGH}"
    first = [
        *handover_binds(),
        IDLE_CLOSE_ON_RESPONSE,
        *handover_rules(),
        *client_rules(listeners.trusted_proxies, IS_TLS),
        *connections.FRONTEND_LINES,
    ]
    routed = [
        *([hold.FRONTEND_RULE] if listeners.has_lua else []),
        *(connections.OWN_POOL_LINES if listeners.has_pool_names else new_connection_rules()),
        *header_rules(has_trusted_proxies=bool(listeners.trusted_proxies)),
        *log_format.SPLIT_MAP_VALUE,
    ]
    logging = log_format.FRONTEND_LINES if listeners.has_access_log else log_format.TIMING_LINES
    found = "{ var(txn.to) -m found }"
    look = f"map_beg({map_file})"
    return [
        *lines,
        *(f"    {line}" for line in first),
        *(f"    {line}" for line in logging),
        "    http-request set-var(txn.path) path",
        # Removes the port and a trailing dot.
        "    http-request set-var(txn.host)"
        """ 'req.hdr(host),regsub("[.]?(:[0-9]*)?$",""),lower'""",
        *(passthrough.host_rules(names_file) if names_file else []),
        *([challenge] if acme_thumbprint else []),
        f"    http-request set-var(txn.reason) str(bad_request) if {_HAS_INVALID_HOST}",
        "    http-request return status 400 content-type text/plain"
        f' string "the Host header is invalid\\n" if {_HAS_INVALID_HOST}',
        f"    http-request set-var(txn.to) var(txn.host),concat(,txn.path,/),{look}",
        "    http-request set-var(txn.to) "
        f'\'var(txn.host),regsub("^[^.]+","*"),concat(,txn.path,/),{look}\' unless {found}',
        f"    http-request set-var(txn.to) str(/),{look} unless {found}",
        *(f"    {line}" for line in routed),
        *(passthrough.misdirected_rules() if names_file else []),
        "    http-request return status 404 content-type text/plain"
        f' string "no route matches this request\\n" unless {found}',
        *(f"    {line}" for line in handover_choices()),
        "    use_backend %[var(txn.to)]",
    ]


def tcp_frontends(listeners: Listeners, routes: list[TcpRoute]) -> list[str]:
    lines = []
    for route in routes:
        lines += [f"frontend on-{tcp_backend(route)}", "    mode tcp"]
        lines += listeners.binds(route.external_port)
        lines += [f"    default_backend {tcp_backend(route)}"]
    return lines
