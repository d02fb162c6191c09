"""The blocking HTTP client, on top of `http.client`. It streams request and response bodies.

Each host name is resolved once, and the client connects only to addresses that passed the caller's
check. It follows redirects itself, so that every target is checked too.
"""

import base64
import socket
import ssl
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from http.client import (
    HTTPConnection,
    HTTPException,
    HTTPResponse,
    HTTPSConnection,
    IncompleteRead,
)
from typing import BinaryIO
from urllib.parse import SplitResult, unquote, urlsplit
from urllib.request import getproxies, proxy_bypass

from diegod.http.url import BadUrlError, HttpUrl
from diegod.world.client_tls import host_trust

REDIRECTS_MAX = 5
#: A request fails when the server sends nothing for this long.
IDLE_TIMEOUT_S = 30.0
_SUCCESSES = range(200, 300)
REDIRECTS = (301, 302, 303, 307, 308)
#: Dropped when a redirect points to another origin.
_PRIVATE_HEADERS = frozenset({"authorization", "cookie", "proxy-authorization"})
_USER_AGENT = "diegod"
#: Statuses that are worth a retry.
_TRANSIENT = frozenset({408, 425, 429, 500, 502, 503, 504})

#: Returns why an address and port must not be contacted, or "" if they may be.
Refusal = Callable[[str, int], str]
Resolve = Callable[[str, int], Iterable[str]]


class RequestFailedError(Exception):
    """There is no complete response. `is_transient`: a retry may succeed.

    After a DNS, connection or TLS error, `__cause__` is that error.
    """

    def __init__(self, why: str, *, is_transient: bool = False) -> None:
        super().__init__(why)
        self.is_transient = is_transient


@dataclass(frozen=True)
class Body:
    """A request body. It can be sent only once."""

    file: BinaryIO
    size: int


@dataclass(frozen=True)
class HttpRequest:
    method: str
    url: str
    headers: Mapping[str, str]
    body: Body | None = None
    #: More headers that a redirect to another origin drops.
    private: Collection[str] = ()
    #: Honour `http_proxy`, `https_proxy` and `no_proxy`. A proxy resolves the name itself, so
    #: this is only for URLs from the operator's settings.
    use_proxy: bool = False
    follow_redirects: bool = True


def any_address(address: str, port: int) -> str:
    """The `Refusal` for URLs from the operator's settings: it allows every address."""
    return ""


def resolve_host(host: str, port: int) -> Iterable[str]:
    found = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)
    return list(dict.fromkeys(str(address[0]) for *_, address in found))


@contextmanager
def send(
    request: HttpRequest,
    refusal: Refusal,
    tls: ssl.SSLContext | None = None,
    resolve: Resolve = resolve_host,
    timeout_s: float = IDLE_TIMEOUT_S,
) -> Iterator[HTTPResponse]:
    """Send the request and yield the first response that is not a redirect, with any status.

    Read the body inside the context. Raises RequestFailedError if the response is missing or cut.
    """
    try:
        url = HttpUrl.parse(request.url)
        headers: Mapping[str, str] = {"User-Agent": _USER_AGENT, "Accept": "*/*", **request.headers}
        for _ in range(REDIRECTS_MAX + 1):
            context = (tls or host_trust()) if url.is_https else None
            if request.use_proxy and (proxy := _proxy_for(url)):
                route = _through_proxy(url, proxy, context, timeout_s)
            else:
                route = _direct(url, _allowed(url, refusal, resolve), context, timeout_s)
            with closing(route.connection):
                response = _exchange(route, request, {"Host": url.host_header, **headers})
                if response.status not in REDIRECTS or not request.follow_redirects:
                    yield response
                    return
                url, headers = _follow(request, url, response, headers)
        raise RequestFailedError(f"{url.host}: redirected more than {REDIRECTS_MAX} times")
    except BadUrlError as error:
        raise RequestFailedError(str(error)) from None
    except ssl.SSLError as error:
        why = getattr(error, "verify_message", "") or error.reason or str(error)
        raise RequestFailedError(f"{url.host}: {why}") from error
    except TimeoutError:
        why = f"{url.host}: timed out after {timeout_s:g} s without data"
        raise RequestFailedError(why, is_transient=True) from None
    except OSError as error:
        why = error.strerror or str(error) or type(error).__name__
        raise RequestFailedError(
            f"{url.host}, port {url.port}: {why}", is_transient=True
        ) from error
    except IncompleteRead:
        why = f"{url.host} closed the connection before the response was complete"
        raise RequestFailedError(why, is_transient=True) from None
    except (HTTPException, ValueError, EOFError) as error:
        raise RequestFailedError(f"{url.host} sent an invalid HTTP response: {error!r}") from None


def open_tunnel(host: str, port: int, refusal: Refusal) -> socket.socket:
    """Connect to an allowed address, through `https_proxy` if that is set.

    Raises RequestFailedError, BadUrlError or OSError.
    """
    url = HttpUrl.parse(f"https://{host}:{port}")
    if (proxy := _proxy_for(url)) is None:
        return _connect(_allowed(url, refusal, resolve_host), port, IDLE_TIMEOUT_S)
    with suppress(socket.gaierror):  # only the proxy may be able to resolve public names
        addresses = resolve_host(url.host, port)
        _allowed(url, refusal, lambda *_: addresses)
    connection = HTTPConnection(proxy.hostname or "", proxy.port, timeout=IDLE_TIMEOUT_S)
    connection.set_tunnel(url.host, port, _proxy_login(proxy))
    connection.connect()
    return connection.sock


def is_success(response: HTTPResponse) -> bool:
    return response.status in _SUCCESSES


def is_transient(response: HTTPResponse) -> bool:
    """Return whether a retry of the same request may get another status."""
    return response.status in _TRANSIENT


@dataclass(frozen=True)
class _Route:
    """A connection, with the request target and the extra headers that it needs."""

    connection: HTTPConnection
    target: str
    headers: Mapping[str, str]


def _exchange(route: _Route, request: HttpRequest, headers: Mapping[str, str]) -> HTTPResponse:
    length = {} if request.body is None else {"Content-Length": str(request.body.size)}
    body = None if request.body is None else request.body.file
    headers = {**headers, **route.headers, **length}
    route.connection.request(request.method, route.target, body=body, headers=headers)
    return route.connection.getresponse()


def _follow(
    request: HttpRequest, url: HttpUrl, response: HTTPResponse, headers: Mapping[str, str]
) -> tuple[HttpUrl, Mapping[str, str]]:
    if request.body is not None:
        raise RequestFailedError(
            f"{url.host}: redirected with status {response.status}, but uploads do not follow "
            "redirects. Use the final URL"
        )
    other = url.redirected(response.getheader("Location", ""))
    if (other.scheme, other.host, other.port) == (url.scheme, url.host, url.port):
        return other, headers
    private = _PRIVATE_HEADERS | {each.lower() for each in request.private}
    return other, {k: v for k, v in headers.items() if k.lower() not in private}


def _allowed(url: HttpUrl, refusal: Refusal, resolve: Resolve) -> list[str]:
    """Return the host's addresses that may be contacted; there is at least one."""
    try:
        refusals = {each: refusal(each, url.port) for each in resolve(url.host, url.port)}
    except (OSError, UnicodeError) as error:
        passes = getattr(error, "errno", None) == socket.EAI_AGAIN
        why = f"cannot resolve {url.host}: {error}"
        raise RequestFailedError(why, is_transient=passes) from error
    if allowed := [address for address, why in refusals.items() if not why]:
        return allowed
    raise RequestFailedError(f"request to {url.host} denied: {', '.join(refusals.values())}")


def _direct(
    url: HttpUrl, addresses: list[str], tls: ssl.SSLContext | None, timeout_s: float
) -> _Route:
    """Connect to a checked address. `http.client` would resolve the name a second time."""
    connection = _connection(url.host, url.port, tls, timeout_s)
    wire = _connect(addresses, url.port, timeout_s)
    try:
        connection.sock = tls.wrap_socket(wire, server_hostname=url.host) if tls else wire
    except BaseException:
        wire.close()
        raise
    return _Route(connection, url.target, {})


def _connect(addresses: list[str], port: int, timeout_s: float) -> socket.socket:
    """Try the addresses in order: `localhost` may resolve to ::1 and listen on 127.0.0.1 only."""
    for address in addresses[:-1]:
        try:
            return socket.create_connection((address, port), timeout=timeout_s)
        except OSError:
            continue
    return socket.create_connection((addresses[-1], port), timeout=timeout_s)


def _proxy_for(url: HttpUrl) -> SplitResult | None:
    proxy = getproxies().get(url.scheme)
    if not proxy or proxy_bypass(url.host_header):
        return None
    return urlsplit(proxy if "://" in proxy else f"http://{proxy}")


def _proxy_login(proxy: SplitResult) -> dict[str, str]:
    if not (proxy.username and proxy.password):
        return {}
    login = f"{unquote(proxy.username)}:{unquote(proxy.password)}".encode()
    return {"Proxy-Authorization": f"Basic {base64.b64encode(login).decode()}"}


def _through_proxy(
    url: HttpUrl, proxy: SplitResult, tls: ssl.SSLContext | None, timeout_s: float
) -> _Route:
    headers = _proxy_login(proxy)
    if tls is None:
        to_proxy = host_trust() if proxy.scheme == "https" else None
        connection = _connection(proxy.hostname or "", proxy.port, to_proxy, timeout_s)
        return _Route(connection, f"http://{url.host_header}{url.target}", headers)
    connection = _connection(proxy.hostname or "", proxy.port, tls, timeout_s)
    connection.set_tunnel(url.host, url.port, headers)
    return _Route(connection, url.target, {})


def _connection(
    host: str, port: int | None, tls: ssl.SSLContext | None, timeout_s: float
) -> HTTPConnection:
    if tls is None:
        return HTTPConnection(host, port, timeout=timeout_s)
    return HTTPSConnection(host, port, timeout=timeout_s, context=tls)
