"""Builds the defaults and the frontends of a router's HAProxy. Pure."""

from dataclasses import dataclass

from diegod.contracts.routes import TcpRoute
from diegod.haproxy.state import IDLE_CLOSE_ON_RESPONSE, place
from diegod.router.haproxy_backends import READING, tcp_backend
from diegod.router.haproxy_forwarded import client_rules

#: How long a program may take for an answer, and a client for reading it.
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

#: An answer that needs to know nothing but the account: so each router can give it.
_CHALLENGE = (
    "    http-request return status 200 content-type text/plain"
    ' lf-string "%%[path,field(4,/)].%s"'
    " if { path_reg ^/\\.well-known/acme-challenge/[A-Za-z0-9_-]+$ }"
)


@dataclass(frozen=True)
class Listeners:
    """Where requests come in."""

    address: str
    http_port: int
    https_port: int = 0  # 0: without certificates there is none
    certificates: str = ""  # a folder of PEM files; others are in another one
    accept_proxy: bool = False  # who connects says by the PROXY protocol for whom
    trusted_proxies: tuple[str, ...] = ()  # whose X-Forwarded-For is believed

    @property
    def ports(self) -> frozenset[int]:
        return frozenset({self.http_port, self.https_port} - {0})


def http_frontend(listeners: Listeners, map_file: str, acme_thumbprint: str) -> list[str]:
    proxy = " accept-proxy" if listeners.accept_proxy else ""
    lines = ["frontend http", f"    bind {place(listeners.address, listeners.http_port)}{proxy}"]
    if listeners.https_port:
        tls = f"ssl crt {listeners.certificates} alpn h2,http/1.1"
        lines.append(f"    bind {place(listeners.address, listeners.https_port)} {tls}{proxy}")
    trusted = " ".join(listeners.trusted_proxies)
    known = f" unless {{ src {trusted} }}" if trusted else ""
    found = "{ var(txn.to) -m found }"
    look = f"map_beg({map_file})"
    return [
        *lines,
        *([_CHALLENGE % acme_thumbprint] if acme_thumbprint else []),
        f"    {IDLE_CLOSE_ON_RESPONSE}",
        *(f"    {line}" for line in client_rules(listeners.trusted_proxies, "{ ssl_fc }")),
        f"    http-request del-header X-Forwarded-For{known}",
        f"    http-request del-header X-Forwarded-Proto{known}",
        "    option forwardfor",
        "    http-request set-header X-Forwarded-Proto https if { ssl_fc }",
        "    http-request set-header X-Forwarded-Proto http"
        " unless { req.hdr(X-Forwarded-Proto) -m found }",
        "    http-request set-var(txn.path) path",
        # Removes the port, as `host_only` does in versions after 2.4.
        """    http-request set-var(txn.host) 'req.hdr(host),regsub(":[0-9]*$",""),lower'""",
        f"    http-request set-var(txn.to) var(txn.host),concat(,txn.path,/),{look}",
        "    http-request set-var(txn.to) "
        f'\'var(txn.host),regsub("^[^.]+","*"),concat(,txn.path,/),{look}\' unless {found}',
        f"    http-request set-var(txn.to) str(/),{look} unless {found}",
        "    http-request return status 404 content-type text/plain"
        f' string "no route matches this request\\n" unless {found}',
        f"    use_backend %[var(txn.to)] if {READING}",
        "    use_backend %[var(txn.to),concat(w)]",
    ]


def tcp_frontends(listeners: Listeners, routes: list[TcpRoute]) -> list[str]:
    proxy = " accept-proxy" if listeners.accept_proxy else ""
    lines = []
    for route in routes:
        bind = place(listeners.address, route.external_port)
        lines += [f"frontend on-{tcp_backend(route)}", "    mode tcp", f"    bind {bind}{proxy}"]
        lines += [f"    default_backend {tcp_backend(route)}"]
    return lines
