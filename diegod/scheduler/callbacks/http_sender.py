"""Posts task completion callbacks, and restricts the addresses and redirects that they may use.

Each host name is resolved once, and the connection goes to an address that passed the checks. Only
the response's status is used; `diegod.scheduler.core` decides what the status means. See
docs/decisions/0016-callbacks.md.
"""

import asyncio
import socket
import ssl
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from http.client import HTTPException

from diegod.http.addresses import refusal
from diegod.http.async_client import Streams, send
from diegod.http.domain_egress import egress_refusal
from diegod.http.url import BadUrlError, HttpUrl
from diegod.scheduler.core.convergence.callback_message import CallbackResponse
from diegod.v1.definition_pb2 import EgressRule
from diegod.world.client_tls import host_trust

REDIRECTS_MAX = 3  # redirects that a callback request follows
_REDIRECTS_OF_A_POST = (307, 308)
_OTHER_REDIRECTS = (301, 302, 303)

Resolve = Callable[[str, int], Awaitable[Sequence[str]]]
Dial = Callable[[str, int, ssl.SSLContext | None, str], Awaitable[Streams]]


class NotPostedError(Exception):
    """The callback got no response. `is_final` is true if a retry cannot succeed."""

    def __init__(self, why: str, *, is_final: bool = False) -> None:
        super().__init__(why)
        self.is_final = is_final


@dataclass(frozen=True)
class _Head:
    status: int
    location: str


async def resolve_host(host: str, port: int) -> Sequence[str]:
    """Resolve the host to IP addresses, in the order that the system's resolver returns them.

    Numeric forms are normalized: 0x7f.1 becomes 127.0.0.1.
    """
    found = await asyncio.get_running_loop().getaddrinfo(host, port, type=socket.SOCK_STREAM)
    return list(dict.fromkeys(str(address[0]) for *_, address in found))


async def open_stream(address: str, port: int, tls: ssl.SSLContext | None, host: str) -> Streams:
    return await asyncio.open_connection(
        address, port, ssl=tls, server_hostname=host if tls else None
    )


class HttpCallbackSender:
    """Sends callbacks over HTTP. `tls` holds the trusted CAs, by default those of this machine."""

    def __init__(
        self,
        tls: ssl.SSLContext | None = None,
        resolve: Resolve = resolve_host,
        dial: Dial = open_stream,
    ) -> None:
        self._tls = tls
        self._resolve = resolve
        self._dial = dial

    async def post(
        self,
        url: str,
        body: bytes,
        timeout_s: float,
        idempotency_key: str,
        domain_egress: Sequence[EgressRule] = (),
    ) -> CallbackResponse:
        try:
            async with asyncio.timeout(timeout_s):
                return await self._post(HttpUrl.parse(url), body, idempotency_key, domain_egress)
        except TimeoutError:
            return CallbackResponse(error=f"no response within {timeout_s:g} s")
        except NotPostedError as error:
            return CallbackResponse(error=str(error), give_up=error.is_final)
        except BadUrlError as error:
            return CallbackResponse(error=str(error), give_up=True)

    async def _post(
        self, url: HttpUrl, body: bytes, key: str, rules: Sequence[EgressRule]
    ) -> CallbackResponse:
        redirects = 0
        while True:
            address = await self._address(url, rules, redirected=redirects > 0)
            head = await self._exchange(url, address, body, key)
            if head.status in _OTHER_REDIRECTS:
                why = f"redirected with status {head.status}, which would turn the POST into a GET"
                return CallbackResponse(head.status, why)
            if head.status not in _REDIRECTS_OF_A_POST:
                return CallbackResponse(head.status)
            if redirects == REDIRECTS_MAX:
                return CallbackResponse(head.status, f"redirected more than {REDIRECTS_MAX} times")
            try:
                url = url.redirected(head.location)
            except BadUrlError as error:  # not final: the server can fix its redirect
                return CallbackResponse(head.status, f"redirected: {error}")
            redirects += 1

    async def _exchange(self, url: HttpUrl, address: str, body: bytes, key: str) -> _Head:
        writer: asyncio.StreamWriter | None = None
        try:
            tls = (self._tls or await asyncio.to_thread(host_trust)) if url.is_https else None
            reader, writer = await self._dial(address, url.port, tls, url.host)
            headers = {"Content-Type": "application/json", "Idempotency-Key": key}
            response = await send((reader, writer), "POST", url, headers, body)
            location = (await response.read_headers()).get("Location", "")
            await response.drain()
            return _Head(response.status, location)
        except ssl.SSLError as error:
            why = getattr(error, "verify_message", "") or error.reason or str(error)
            raise NotPostedError(f"{url.host}: {why}") from None
        except OSError as error:
            why = error.strerror or str(error) or type(error).__name__
            raise NotPostedError(f"{url.host} ({address}, port {url.port}): {why}") from None
        except (HTTPException, ValueError, EOFError) as error:
            why = f"{url.host} sent an invalid HTTP response: {error}"
            raise NotPostedError(why) from None
        finally:
            if writer is not None:
                writer.transport.abort()

    async def _address(self, url: HttpUrl, rules: Sequence[EgressRule], *, redirected: bool) -> str:
        """Return the host's first address that a callback may be sent to."""
        try:
            addresses = await self._resolve(url.host, url.port)
        except (OSError, UnicodeError) as error:
            why = f"cannot resolve {url.host}: {error}"
            raise NotPostedError(why) from None
        rejections = {each: refusal(each, redirected=redirected) for each in addresses}
        # An admin can change the rules, so their rejection is never final.
        is_final = bool(rejections.get(url.host)) and not redirected
        for address in rejections:
            why = rejections[address] = rejections[address] or egress_refusal(
                rules, address, url.port
            )
            if not why:
                return address
        why = ", ".join(rejections.values()) or "it has no address"
        raise NotPostedError(f"request to {url.host} denied: {why}", is_final=is_final)
