"""A request with the standard library's client, for whoever reads or sends files. Blocking.

Each name is resolved once, and the connection made to an address that was looked at. Redirects are
followed by hand, so that each is looked at, too.
"""

import socket
import ssl
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import closing, contextmanager
from dataclasses import dataclass
from http.client import (
    HTTPConnection,
    HTTPException,
    HTTPResponse,
    HTTPSConnection,
    IncompleteRead,
)
from typing import BinaryIO

from diegod.http.url import BadUrlError, HttpUrl
from diegod.world.client_tls import host_trust

REDIRECTS_MAX = 5
#: Without a byte for so long a server is given up.
SILENCE_S = 30.0
_SUCCESSES = range(200, 300)
_REDIRECTS = (301, 302, 303, 307, 308)
#: Of whoever was asked first, and nobody else's business.
_PRIVATE_HEADERS = frozenset({"authorization", "cookie", "proxy-authorization"})
_USER_AGENT = "diegod"

#: Everything else will not be better in a moment.
_TRANSIENT = frozenset({408, 425, 429, 500, 502, 503, 504})

#: Why an address and port must not be contacted; empty if they may be.
Refusal = Callable[[str, int], str]
Resolve = Callable[[str, int], Iterable[str]]


class NotAnsweredError(Exception):
    """What went wrong, for a person. `is_transient`: it may be better in a moment."""

    def __init__(self, why: str, *, is_transient: bool = False) -> None:
        super().__init__(why)
        self.is_transient = is_transient


@dataclass(frozen=True)
class Body:
    """What is sent, and can be sent once."""

    file: BinaryIO
    size: int


@dataclass(frozen=True)
class HttpRequest:
    method: str
    url: str
    headers: Mapping[str, str]
    body: Body | None = None
    #: Names of headers that are for this server alone, besides the well-known ones.
    private: Collection[str] = ()


def resolved(host: str, port: int) -> Iterable[str]:
    found = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)
    return list(dict.fromkeys(str(address[0]) for *_, address in found))


@contextmanager
def asked(
    request: HttpRequest,
    refusal: Refusal,
    tls: ssl.SSLContext | None,
    resolve: Resolve = resolved,
    silence_s: float = SILENCE_S,
) -> Iterator[HTTPResponse]:
    """The answer, whatever its status, but for redirects; it is read within the context.

    NotAnsweredError where there is none, or not all of it.
    """
    try:
        url = HttpUrl.parse(request.url)
        headers: Mapping[str, str] = {"User-Agent": _USER_AGENT, "Accept": "*/*", **request.headers}
        for _ in range(REDIRECTS_MAX + 1):
            address = _address(url, refusal, resolve)
            with closing(_connection(url, address, tls, silence_s)) as connection:
                response = _ask(connection, request, url, headers)
                if response.status not in _REDIRECTS:
                    yield response
                    return
                url, headers = _redirected(request, url, response, headers)
        raise NotAnsweredError(f"{url.host}: redirected more than {REDIRECTS_MAX} times")
    except BadUrlError as error:
        raise NotAnsweredError(str(error)) from None
    except ssl.SSLError as error:
        why = getattr(error, "verify_message", "") or error.reason or str(error)
        raise NotAnsweredError(f"{url.host}: {why}") from None
    except TimeoutError:
        raise NotAnsweredError(
            f"{url.host}: silent for {silence_s:g} s", is_transient=True
        ) from None
    except OSError as error:
        why = error.strerror or str(error) or type(error).__name__
        raise NotAnsweredError(f"{url.host}, port {url.port}: {why}", is_transient=True) from None
    except IncompleteRead:
        raise NotAnsweredError(f"{url.host} broke off in the middle", is_transient=True) from None
    except (HTTPException, ValueError, EOFError) as error:
        raise NotAnsweredError(f"{url.host} does not speak HTTP: {error!r}") from None


def is_success(response: HTTPResponse) -> bool:
    return response.status in _SUCCESSES


def is_transient(response: HTTPResponse) -> bool:
    """Whether the same request may have another answer in a moment."""
    return response.status in _TRANSIENT


def _ask(
    connection: HTTPConnection, request: HttpRequest, url: HttpUrl, headers: Mapping[str, str]
) -> HTTPResponse:
    length = {} if request.body is None else {"Content-Length": str(request.body.size)}
    body = None if request.body is None else request.body.file
    connection.request(
        request.method,
        url.target,
        body=body,
        headers={"Host": url.host_header, **headers, **length},
    )
    return connection.getresponse()


def _redirected(
    request: HttpRequest, url: HttpUrl, response: HTTPResponse, headers: Mapping[str, str]
) -> tuple[HttpUrl, Mapping[str, str]]:
    if request.body is not None:
        raise NotAnsweredError(
            f"{url.host}: redirected with status {response.status}, and a file is sent once"
        )
    other = url.redirected(response.getheader("Location", ""))
    if (other.scheme, other.host, other.port) == (url.scheme, url.host, url.port):
        return other, headers
    private = _PRIVATE_HEADERS | {each.lower() for each in request.private}
    return other, {k: v for k, v in headers.items() if k.lower() not in private}


def _address(url: HttpUrl, refusal: Refusal, resolve: Resolve) -> str:
    """The first one that may be asked."""
    try:
        refusals = {each: refusal(each, url.port) for each in resolve(url.host, url.port)}
    except (OSError, UnicodeError) as error:
        passes = getattr(error, "errno", None) == socket.EAI_AGAIN
        why = f"{url.host} has no address: {error}"
        raise NotAnsweredError(why, is_transient=passes) from None
    for address, why in refusals.items():
        if not why:
            return address
    raise NotAnsweredError(f"{url.host} is not asked: {', '.join(refusals.values())}")


def _connection(
    url: HttpUrl, address: str, tls: ssl.SSLContext | None, silence_s: float
) -> HTTPConnection:
    """To this address, whatever the name means to somebody else."""
    connection: HTTPConnection
    if url.is_https:
        tls = tls or host_trust()
        connection = HTTPSConnection(url.host, url.port, timeout=silence_s, context=tls)
    else:
        connection = HTTPConnection(url.host, url.port, timeout=silence_s)
    wire = socket.create_connection((address, url.port), timeout=silence_s)
    try:
        connection.sock = (
            tls.wrap_socket(wire, server_hostname=url.host) if tls and url.is_https else wire
        )
    except BaseException:
        wire.close()
        raise
    return connection
