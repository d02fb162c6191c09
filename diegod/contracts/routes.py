"""The interface of route emitters, which configure ingress from outside the cluster to services.

A router sends the complete route table to each emitter at startup and after every change. It never
sends a partial table. A router can be killed at any time, and the next router sends the complete
table again; any proxy that an emitter started should keep serving in between. Emitters must not
block the event loop. A call that takes longer than 30 seconds is cancelled and counts as failed.

Does not belong here: which service owns a route and which instances are ready. diegod decides that.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, fields
from typing import Literal, Protocol, runtime_checkable

from diegod.models.network.host_port import join_host_port
from diegod.models.network.traffic import RequestCounts


class RouteEmitterError(Exception):
    """An emitter operation failed. The message tells the user the problem and how to fix it."""


@dataclass(frozen=True)
class RouteTarget:
    """The address of one port of one instance."""

    instance_guid: str  # consists of [A-Za-z0-9_-]
    index: int  # the instance's index in its LRP
    address: str  # an IP address of the instance's cell
    port: int  # the port that is published on the cell
    is_draining: bool = False  # keep existing connections open, but send no new ones
    #: Its share of new requests, relative to the other targets that are not draining: 0 to 256.
    #: With 0, only clients that already stick to the target may reach it. Since interface 1.5.
    weight: int = 1
    is_canary: bool = False  # one of the canaries that have a share. Since interface 1.5

    @property
    def host_port(self) -> str:
        """`10.0.0.1:61000` or `[fd00::1]:61000`, as URLs need it. Since interface 1.7."""
        return join_host_port(self.address, self.port)


@dataclass(frozen=True)
class ServicePort:
    """One port of a service, and the instances that serve it."""

    process_guid: str  # the LRP's name
    domain: str  # the LRP's diegod domain, not a DNS domain
    name: str  # the port's name in the definition
    port: int  # the container port in the definition
    targets: tuple[RouteTarget, ...]
    #: No target is ready because of a planned restart. New HTTP requests should wait for its end.
    is_paused: bool = False


@dataclass(frozen=True)
class BasicAuthUser:
    name: str
    #: "crypt": for crypt(3). "sha1": the password's SHA-1. "hmac-sha256": the password's HMAC, with
    #: `BasicAuth.salt` as the key. The last two are in hexadecimal.
    scheme: Literal["crypt", "sha1", "hmac-sha256"]
    password_hash: str = field(repr=False)


@dataclass(frozen=True)
class BasicAuth:
    """HTTP basic authentication. Without users, the emitter must answer every request with 503."""

    secret: str  # DOMAIN/NAME of the secret that has the users
    users: tuple[BasicAuthUser, ...] = ()
    salt: str = field(default="", repr=False)


@dataclass(frozen=True)
class ClientRateLimit:
    """Limits the requests of one IPv4 address, or of one IPv6 /64 network."""

    requests: int
    period_ms: int
    counter: str  # routes with the same value share one count


@dataclass(frozen=True)
class MaintenanceMode:
    """Requests get status 503."""

    allow_from: tuple[str, ...] = ()  # the networks that still reach the application


@dataclass(frozen=True)
class HttpOptions:
    """How the requests of one HTTP route are handled. The defaults forward them unchanged."""

    https_redirect: bool | None = None  # None: the emitter's default
    hsts_s: int | None = None  # max-age of Strict-Transport-Security; None: the emitter's default
    redirect_to: str = ""  # a host name
    sticky: bool = False
    compress: bool = False
    strip_prefix: bool = False
    #: Names and values. An empty value removes the header.
    request_headers: tuple[tuple[str, str], ...] = field(default=(), repr=False)
    response_headers: tuple[tuple[str, str], ...] = ()
    timeout_ms: int = 0  # 0: the emitter's default
    websocket_timeout_ms: int = 0  # 0: the emitter's default
    max_body_bytes: int = 0  # 0: no limit
    protocol: Literal["http1", "http2", "tls"] = "http1"  # to the application
    basic_auth: BasicAuth | None = None
    allow_from: tuple[str, ...] = ()  # networks; other clients get status 403. Empty: all clients
    rate_limit: ClientRateLimit | None = None
    maintenance: MaintenanceMode | None = None
    #: Path prefixes that other routes of this host name protect. A request that the application
    #: could read as one of them, such as //admin for /admin, must not pass through this route.
    protected_paths: tuple[str, ...] = ()
    #: Statuses and HTML pages, for the responses that the proxy creates.
    error_pages: tuple[tuple[int, str], ...] = field(default=(), repr=False)
    close_connections: bool = False  # every request has its own connection to the application


#: The names of all options in this release. List your emitter's options instead of using this.
ALL_OPTIONS = frozenset(each.name for each in fields(HttpOptions))


@dataclass(frozen=True)
class HttpRoute:
    """A route from a host name and path prefix to a service port."""

    #: Lower case. "*.example.com" matches each direct subdomain that has no route of its own.
    hostname: str
    path: str  # a prefix such as "/" or "/api"; the longest matching prefix wins
    to: ServicePort
    options: HttpOptions = HttpOptions()


@dataclass(frozen=True)
class TcpRoute:
    """A route from a TCP port of the router to a service port."""

    external_port: int
    to: ServicePort
    proxy_protocol: bool = False  # send the client's address with the PROXY protocol


@dataclass(frozen=True)
class Certificate:
    """A TLS certificate for HTTPS."""

    name: str  # its file name, without the extension
    pem: str = field(repr=False)  # the certificate, its chain and its private key
    #: The names to serve it for; an exact name overrides a wildcard. Two certificates share a name
    #: only if their key types differ. Empty: the names in the certificate.
    hostnames: tuple[str, ...] = ()


@dataclass(frozen=True)
class RouteTable:
    """All routes and certificates, in a deterministic order."""

    ports: tuple[ServicePort, ...] = ()  # the ports of all services, including those with no route
    http: tuple[HttpRoute, ...] = ()
    tcp: tuple[TcpRoute, ...] = ()
    certificates: tuple[Certificate, ...] = ()  # the first is for clients that send no SNI
    #: The thumbprint of the routers' ACME account, or "" if they have none. The emitter must answer
    #: GET /.well-known/acme-challenge/TOKEN on port 80 with "TOKEN.THUMBPRINT" for any host name.
    acme_thumbprint: str = ""


class RouteEmitter(Protocol):
    """The methods that every route emitter implements."""

    async def emit(self, table: RouteTable) -> None:
        """Apply the route table. Applying the same table again must change nothing.

        If part of the table cannot be applied, apply the rest and then raise RouteEmitterError. The
        router retries shortly afterwards.
        """

    async def check(self) -> None:
        """Check that the routes are still being served; the proxy may have exited, for example.

        The router calls this every two seconds while the table is unchanged. Raise
        RouteEmitterError to report a problem.
        """

    async def close(self) -> None:
        """Release resources when the router exits. Leave the proxy running for the next router."""


@runtime_checkable
class CountsRequests(Protocol):
    """Optional for a route emitter: request metrics, which show users the load on each service."""

    async def requests(self) -> Mapping[str, RequestCounts]:
        """Return the totals since the first call, by process guid. Called every few seconds."""


@runtime_checkable
class SupportsRouteOptions(Protocol):
    """Optional for a route emitter: the route options that it applies. Without it, there are none.

    Other options have their defaults in the emitter's table. A route that would be unsafe or wrong
    without one of them has no targets, and the router reports it. The proxy must answer such a
    route's requests with an error, and must not pass them to another route.
    """

    @property
    def supported_options(self) -> Collection[str]:
        """The supported fields of `HttpOptions`. "protocol" covers all of its values."""
