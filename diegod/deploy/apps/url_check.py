"""Requests an app's URLs as a visitor does, and describes the likely cause of each failure."""

import socket
import ssl
from collections.abc import Iterable, Sequence
from http import HTTPStatus
from http.client import HTTPResponse
from threading import Thread
from urllib.parse import urljoin

from diegod.http import blocking_client as http
from diegod.http.url import BadUrlError, HttpUrl
from diegod.world import Clock

_TIMEOUT_S = 3.0
_HEADERS = {"User-Agent": "diegod-health-check"}
#: Cloudflare responds with these if it cannot connect to the server, or rejects its certificate.
_CLOUDFLARE_STATUSES = range(520, 527)
_LOOP = (
    "it redirects in a loop. A proxy probably forwards HTTPS requests as HTTP: set Cloudflare's "
    "SSL/TLS mode to Full (strict), or list the proxy in the routers' trusted_proxies"
)
#: OpenSSL's X509_V_ERR_HOSTNAME_MISMATCH.
_HOSTNAME_MISMATCH = 62


def url_warnings(urls: Sequence[str], app_status: int | None, clock: Clock) -> list[str]:
    """Block for at most 3 s. `app_status`: the response of the start page inside the cluster."""
    deadline = clock.monotonic() + _TIMEOUT_S
    visits = [_Visit(url, app_status) for url in urls if "://*." not in url]
    for visit in visits:
        visit.start()
    for visit in visits:
        visit.join(deadline - clock.monotonic())
    return [f"warning: {x.url} fails from this machine: {why}" for x in visits if (why := x.cause)]


class _Visit(Thread):
    """A name lookup cannot be cancelled, and only a daemon thread does not delay the exit."""

    def __init__(self, url: str, app_status: int | None) -> None:
        super().__init__(daemon=True)
        self.url = url
        #: While the thread runs, this describes a timeout of its current step. Empty: it works.
        self.cause = f"there is no response within {_TIMEOUT_S:g} s"
        self._app_works = app_status is not None and app_status < HTTPStatus.INTERNAL_SERVER_ERROR

    def run(self) -> None:
        try:
            self.cause = self._follow(HttpUrl.parse(self.url))
        except BadUrlError as error:
            self.cause = str(error)

    def _follow(self, url: HttpUrl) -> str:
        """Follow the redirects on the app's own host name. Others can be to a sign-in service."""
        visited = []
        for _ in range(1 + http.REDIRECTS_MAX):
            visited.append(url)
            try:
                response = self._get(url)
            except http.RequestFailedError as error:
                return _request_failure(url, error)
            if response.status not in http.REDIRECTS:
                return self._status_failure(response.status)
            if (target := _own_target(url, response)) is None:
                break
            if target in visited:
                # A browser would return the cookie, which can stop an app's temporary redirects.
                is_temporary = response.status != HTTPStatus.MOVED_PERMANENTLY
                return "" if is_temporary and response.getheader("Set-Cookie") else _LOOP
            url = target
        return ""

    def _get(self, url: HttpUrl) -> HTTPResponse:
        request = http.HttpRequest(
            "GET", url.text, _HEADERS, use_proxy=not _is_local(url.host), follow_redirects=False
        )
        with http.send(request, http.any_address, resolve=self._resolve) as response, response:
            return response

    def _resolve(self, host: str, port: int) -> Iterable[str]:
        self.cause = f"the DNS lookup of {host} takes more than {_TIMEOUT_S:g} s. Check its record"
        addresses = ["127.0.0.1"] if _is_local(host) else [*http.resolve_host(host, port)]
        self.cause = (
            f"{addresses[0]} does not respond within {_TIMEOUT_S:g} s. Unless the app is only "
            f"slow, a firewall blocks port {port}, or the DNS record has the wrong address"
        )
        return addresses

    def _status_failure(self, status: int) -> str:
        if status in _CLOUDFLARE_STATUSES:
            return (
                f"it responds with {status}, so Cloudflare cannot use the router. Check the DNS "
                "record's address, that ports 80 and 443 are open, and the router's certificate"
            )
        if status >= HTTPStatus.INTERNAL_SERVER_ERROR and self._app_works:
            return (
                f"it responds with {status}, although the start page works inside the cluster. "
                "Check diegod route ls, and any proxy in front of the routers"
            )
        return ""


def _is_local(host: str) -> bool:
    """Browsers resolve these names to this machine, even if the system's resolver does not."""
    return host == "127.0.0.1" or host.rpartition(".")[2] == "localhost"


def _own_target(url: HttpUrl, response: HTTPResponse) -> HttpUrl | None:
    try:
        target = HttpUrl.parse(urljoin(url.text, response.getheader("Location", "")))
    except ValueError:  # browsers accept more than HttpUrl does
        return None
    return target if target.host == url.host else None


def _request_failure(url: HttpUrl, error: http.RequestFailedError) -> str:
    match error.__cause__:
        case socket.gaierror():
            hint = "Add a DNS record that points at a router, or wait until it takes effect"
        case ssl.SSLCertVerificationError(verify_code=code) if code != _HOSTNAME_MISMATCH:
            hint = "This machine does not trust the certificate. See diegod route ls"
        case ssl.SSLError():
            hint = "The DNS record may point at a server or proxy that has no certificate for it"
            if url.host.count(".") > 2:
                hint += (
                    ". Cloudflare's free certificate covers only one level of subdomains: "
                    'set the record to "DNS only"'
                )
        case OSError():
            hint = f"Open port {url.port} in the firewall, and check the DNS record's address"
        case _:
            return str(error)
    return f"{str(error).rstrip('.')}. {hint}"
