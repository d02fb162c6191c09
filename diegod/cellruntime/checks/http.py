"""The HTTP health check: a GET must return an accepted status. Redirects are not followed."""

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import suppress
from http import HTTPStatus
from http.client import HTTPException
from typing import NamedTuple
from urllib.parse import quote

from diegod.cellruntime.checks.dial import PortUnreachableError, connect
from diegod.contracts.check import Target, Unhealthy
from diegod.http.async_client import send
from diegod.http.url import HttpUrl
from diegod.models.definitions.http_statuses import status_range
from diegod.models.network.host_port import join_host_port
from diegod.v1.definition_pb2 import Check

#: Characters that stay unescaped in a path and its query. Line breaks are escaped.
_SAFE = "/?&=%:@!$'()*+,;~-._"
#: How Django, Rails and web servers reject an unknown host name.
_WRONG_HOST = (HTTPStatus.BAD_REQUEST, HTTPStatus.FORBIDDEN, HTTPStatus.MISDIRECTED_REQUEST)
_REDIRECTS = range(300, 400)
_ROUTE_HOSTS_MAX = 3


class _Response(NamedTuple):
    status: int
    redirects_to_https: bool = False


class HttpCheck:
    """Without a `host`, the first request names the instance's address, as Kubernetes does.

    If the app rejects that, the check tries the host names of the LRP's routes and localhost. It
    remembers the one that works, because each rejected request adds an error to the app's log.
    """

    def __init__(
        self,
        port: int,
        path: str,
        host: str = "",
        headers: Mapping[str, str] | None = None,
        statuses: Sequence[str] = (),
    ) -> None:
        self._port = port
        self._path = "/" + quote(path, safe=_SAFE).removeprefix("/")
        self._host = host
        given = {name.title(): value for name, value in sorted((headers or {}).items())}
        self._headers = {"User-Agent": "diegod-health-check", **given}
        self._statuses = [status_range(each) for each in statuses or ["200"]]

    async def probe(self, target: Target, timeout_s: float) -> Unhealthy | None:
        port = target.ports.get(self._port, self._port)
        address = join_host_port(target.address, port)
        url = HttpUrl("http", target.address, port, self._path, f"http://{address}{self._path}")
        deadline = asyncio.get_running_loop().time() + timeout_s
        try:
            async with asyncio.timeout_at(deadline):
                response = await self._get(target, url, self._host or address)
        except PortUnreachableError as error:
            return Unhealthy(str(error))
        except TimeoutError:
            return Unhealthy(f"no response from {url.text} within {timeout_s:g} s")
        except (OSError, HTTPException):
            return Unhealthy(f"no valid HTTP response from {url.text}")
        if not self._host and response.status in _WRONG_HOST and not self._passes(response):
            with suppress(PortUnreachableError, OSError, HTTPException):
                async with asyncio.timeout_at(deadline):
                    response = await self._try_other_hosts(target, url) or response
        if self._passes(response):
            return None
        return Unhealthy(f"{response.status} from {url.text}{self._hint(response)}")

    async def _try_other_hosts(self, target: Target, url: HttpUrl) -> _Response | None:
        exact = dict.fromkeys(name for name in target.hostnames if "*" not in name)
        for host in (*list(exact)[:_ROUTE_HOSTS_MAX], "localhost"):
            response = await self._get(target, url, host)
            if self._passes(response):
                self._host = host
            if response.status not in _WRONG_HOST or self._passes(response):
                return response
        return None

    async def _get(self, target: Target, url: HttpUrl, host: str) -> _Response:
        async with connect(target, self._port) as streams:
            response = await send(streams, "GET", url, {"Host": host, **self._headers})
            found = _Response(response.status)
            if found.status not in _REDIRECTS or self._passes(found):
                return found
            with suppress(OSError, HTTPException):
                location = (await response.read_headers()).get("Location", "")
                return _Response(found.status, str(location).lower().startswith("https://"))
            return found

    def _passes(self, response: _Response) -> bool:
        return any(response.status in each for each in self._statuses)

    def _hint(self, response: _Response) -> str:
        """Return the flag that is most likely to fix the check."""
        status = response.status
        if response.redirects_to_https and "X-Forwarded-Proto" not in self._headers:
            return ", a redirect to HTTPS: add --check-header 'X-Forwarded-Proto: https'"
        if status in _WRONG_HOST:
            sent = f" with the host name {self._host}" if self._host else ""
            return f"{sent}: if the app accepts only some host names, set one with --check-host"
        if status < HTTPStatus.BAD_REQUEST or status == HTTPStatus.UNAUTHORIZED:
            return f": check another path, or accept this status with --check-status {status}"
        return ""


def make_http_check(check: Check) -> HttpCheck:
    given = check.http_check
    return HttpCheck(given.port, given.path, given.host, given.headers, given.statuses)
