"""Tests of the HTTP sender, over real connections to a scripted local server.

External host names reach that server too: the test resolves them to a public address, and dials the
local server when the sender connects to that address.
"""

import asyncio
import socket
import ssl
import time
from collections.abc import AsyncIterator, Callable, Sequence
from ipaddress import ip_address
from pathlib import Path

import pytest
import pytest_asyncio

from diegod.http.async_client import Streams
from diegod.scheduler.callbacks.http_sender import (
    HttpCallbackSender,
    open_stream,
    resolve_host,
)
from diegod.scheduler.core.convergence.callback_message import CallbackResponse
from diegod.testing.backend_bench import free_port
from diegod.v1.definition_pb2 import EgressRule
from diegod.world.client_tls import verifying_context
from tests.unit.security.certificates import LOOPBACK, careless_authority, dns

OUTSIDE = "93.184.216.34"
OK = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"


def status(line: str, **headers: str) -> bytes:
    lines = [f"HTTP/1.1 {line}", *(f"{name}: {value}" for name, value in headers.items())]
    return ("\r\n".join(lines) + "\r\nContent-Length: 0\r\n\r\n").encode()


class Site:
    """A server that sends scripted responses in order, and records the requests."""

    def __init__(self) -> None:
        self.answers: list[bytes] = [OK]
        self.then: Callable[[asyncio.StreamWriter], object] = lambda writer: writer.close()
        self.heads: list[str] = []
        self.bodies: list[bytes] = []
        self.port = 0

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        head = (await reader.readuntil(b"\r\n\r\n")).decode()
        length = int(head.split("Content-Length: ")[1].split("\r\n")[0])
        self.heads.append(head)
        self.bodies.append(await reader.readexactly(length))
        writer.write(self.answers.pop(0) if len(self.answers) > 1 else self.answers[0])
        self.then(writer)

    def url(self, path: str = "/done") -> str:
        return f"http://127.0.0.1:{self.port}{path}"

    @property
    def requests(self) -> list[str]:
        """The path and host of each request, in the form "/path of host"."""
        return [
            f"{head.split()[1]} of {head.split('Host: ')[1].splitlines()[0]}" for head in self.heads
        ]


@pytest_asyncio.fixture
async def site() -> AsyncIterator[Site]:
    site = Site()
    async with await asyncio.start_server(site.serve, "127.0.0.1", 0) as server:
        site.port = server.sockets[0].getsockname()[1]
        yield site


class Outside:
    """A resolver and dialer that give .example names a public address, served locally."""

    def __init__(self, port: int) -> None:
        self.port = port
        self.names: dict[str, Sequence[str]] = {}
        self.dialled: list[str] = []

    async def resolve(self, host: str, port: int) -> Sequence[str]:
        if host in self.names:
            return self.names[host]
        if host.endswith(".example"):
            return [OUTSIDE]
        if host != "localhost":  # raises for a name, so that no DNS server is queried
            socket.getaddrinfo(host, port, flags=socket.AI_NUMERICHOST)
        return await resolve_host(host, port)

    async def dial(self, address: str, port: int, tls: ssl.SSLContext | None, host: str) -> Streams:
        self.dialled.append(address)
        if address == OUTSIDE:
            address, port = "127.0.0.1", self.port
        assert ip_address(address).is_loopback, f"the sender dialled {address}"
        return await open_stream(address, port, tls, host)

    def sender(self, tls: ssl.SSLContext | None = None) -> HttpCallbackSender:
        return HttpCallbackSender(tls, self.resolve, self.dial)


async def post(
    url: str, sender: HttpCallbackSender | None = None, timeout_s: float = 10
) -> CallbackResponse:
    return await (sender or Outside(0).sender()).post(url, b'{"a": 1}', timeout_s, "t/42")


class TestOneRequest:
    async def test_request_is_a_plain_json_post_without_credentials(self, site: Site) -> None:
        assert await post(site.url("/done?x=1"), HttpCallbackSender()) == CallbackResponse(200)
        (head,) = site.heads
        lines = head.split("\r\n")
        assert lines[0] == "POST /done?x=1 HTTP/1.1"
        assert f"Host: 127.0.0.1:{site.port}" in lines
        assert "Content-Type: application/json" in lines
        assert "Idempotency-Key: t/42" in lines
        assert "Connection: close" in lines
        assert not [line for line in lines if line.lower().startswith(("authorization", "cookie"))]
        assert site.bodies == [b'{"a": 1}']

    @pytest.mark.parametrize("code", [204, 304, 400, 404, 410, 429, 500, 503])
    async def test_status_is_returned_unchanged(self, site: Site, code: int) -> None:
        site.answers = [status(f"{code} Whatever")]
        assert await post(site.url()) == CallbackResponse(code)

    async def test_interim_response_is_skipped(self, site: Site) -> None:
        site.answers = [b"HTTP/1.1 103 Early Hints\r\nLink: </x>\r\n\r\n" + OK]
        assert await post(site.url()) == CallbackResponse(200)

    async def test_refused_connection_is_a_retryable_error(self) -> None:
        answer = await post(f"http://127.0.0.1:{free_port()}/")
        assert answer.status == 0
        assert "Connect call failed" in answer.error or "refused" in answer.error.lower()
        assert not answer.give_up

    async def test_unresolvable_host_is_a_retryable_error(self) -> None:
        answer = await post("http://missing.internal/")
        assert answer.error.startswith("cannot resolve missing.internal")
        assert not answer.give_up

    async def test_unsupported_url_scheme_is_a_final_error(self) -> None:
        answer = await post("gopher://example.com/")
        assert answer == CallbackResponse(
            error="gopher://example.com/ must start with http:// or https://", give_up=True
        )

    @pytest.mark.parametrize(
        ("response", "error"),
        [
            (b"SSH-2.0-OpenSSH_9.2\r\n\r\n", "is not a status line"),
            (b"HTTP/1.1 2", "is not a status line"),
            (b"HTTP/1.1 200 OK\r\nServer: x", "closed the connection early"),
            (b"", "closed the connection early"),
            (b"HTTP/1.1 100 Continue\r\n\r\n" * 3000, "more than 64 KiB"),
            (b"HTTP/1.1 200 OK\r\nX: " + bytes(70_000) + b"\r\n\r\n", "more than 64 KiB"),
        ],
    )
    async def test_invalid_http_response_is_an_error(
        self, site: Site, response: bytes, error: str
    ) -> None:
        site.answers = [response]
        answer = await post(site.url())
        assert answer.status == 0
        assert error in answer.error

    async def test_silent_server_times_out(self, site: Site) -> None:
        held: list[asyncio.StreamWriter] = []  # keep a reference, or the connection is closed
        site.answers, site.then = [b""], held.append
        answer = await post(site.url(), timeout_s=0.2)
        for writer in held:
            writer.close()
        assert answer == CallbackResponse(error="no response within 0.2 s")

    @pytest.mark.integration
    async def test_endless_response_body_does_not_block_the_sender(self, site: Site) -> None:
        """Once the status has arrived, the body is read for at most a second."""
        site.answers = [b"HTTP/1.1 200 OK\r\n\r\n"]
        site.then = lambda writer: drips.append(asyncio.create_task(_drip(writer)))
        drips: list[asyncio.Task[None]] = []
        assert await post(site.url()) == CallbackResponse(200)
        await asyncio.gather(*drips)

    async def test_a_huge_body_is_not_read(self, site: Site) -> None:
        site.answers = [b"HTTP/1.1 200 OK\r\n\r\n" + bytes(16 * 1024 * 1024)]
        assert await post(site.url()) == CallbackResponse(200)


async def _drip(writer: asyncio.StreamWriter) -> None:
    while not writer.is_closing():
        writer.write(b".")
        await asyncio.sleep(0.05)


class TestAddresses:
    @pytest.mark.parametrize(
        "host",
        ["169.254.169.254", "[fe80::1]", "[::ffff:169.254.169.254]", "0xa9fea9fe", "2852039166"],
    )
    async def test_link_local_address_is_never_dialled(self, host: str) -> None:
        outside = Outside(0)
        answer = await post(f"http://{host}/latest/meta-data", outside.sender())
        assert "is link-local" in answer.error
        assert outside.dialled == []

    async def test_denied_callback_is_retried_for_a_host_name_but_not_for_an_ip_address(
        self,
    ) -> None:
        assert (await post("http://169.254.169.254/")).give_up
        outside = Outside(0)
        outside.names["cloud.example"] = ["169.254.169.254"]
        answer = await post("http://cloud.example/", outside.sender())
        assert answer.error == "request to cloud.example denied: 169.254.169.254 is link-local"
        assert not answer.give_up

    async def test_sender_dials_the_address_that_passed_the_checks(self, site: Site) -> None:
        outside = Outside(site.port)
        outside.names["two.example"] = ["169.254.169.254", OUTSIDE]
        assert await post("http://two.example/", outside.sender()) == CallbackResponse(200)
        assert outside.dialled == [OUTSIDE]
        assert site.requests == ["/ of two.example"]

    async def test_loopback_address_in_hex_notation_is_allowed(self, site: Site) -> None:
        """A task's own callback URL may point to loopback."""
        assert await post(f"http://0x7f000001:{site.port}/") == CallbackResponse(200)


class TestRedirects:
    async def test_redirect_to_a_public_host_repeats_the_post(self, site: Site) -> None:
        site.answers = [
            status("307 Temporary Redirect", Location="http://b.example/b"),
            status("308 Permanent Redirect", Location="/c"),
            OK,
        ]
        assert await post(site.url("/a"), Outside(site.port).sender()) == CallbackResponse(200)
        assert site.requests == [
            f"/a of 127.0.0.1:{site.port}",
            "/b of b.example",
            "/c of b.example",
        ]
        assert site.bodies == [b'{"a": 1}'] * 3

    @pytest.mark.parametrize("code", [301, 302, 303])
    async def test_redirect_that_would_turn_the_post_into_a_get_is_not_followed(
        self, site: Site, code: int
    ) -> None:
        site.answers = [status(f"{code} Moved", Location="http://b.example/")]
        answer = await post(site.url(), Outside(site.port).sender())
        assert answer == CallbackResponse(
            code, f"redirected with status {code}, which would turn the POST into a GET"
        )
        assert len(site.heads) == 1

    @pytest.mark.parametrize(
        "host",
        [
            "127.0.0.1",
            "localhost",
            "127.1",
            "0x7f.1",
            "2130706433",
            "0177.0.0.1",
            "[::1]",
            "[::ffff:127.0.0.1]",
            "0.0.0.0",
            "10.1.2.3",
            "192.168.0.1",
            "169.254.169.254",
            "inside.example",
        ],
    )
    async def test_redirect_to_an_internal_address_is_denied(self, site: Site, host: str) -> None:
        outside = Outside(site.port)
        outside.names["inside.example"] = ["10.0.0.7"]
        site.answers = [status("307 Over There", Location=f"http://{host}:{site.port}/")]
        answer = await post("http://a.example/", outside.sender())
        assert answer.error.startswith(f"request to {host.strip('[]')} denied: ")
        assert not answer.give_up
        assert outside.dialled == [OUTSIDE]

    async def test_at_most_three_redirects_are_followed(self, site: Site) -> None:
        site.answers = [status("307 On", Location="http://b.example/")]
        answer = await post("http://a.example/", Outside(site.port).sender())
        assert answer == CallbackResponse(307, "redirected more than 3 times")
        assert len(site.heads) == 4

    async def test_redirect_to_an_invalid_url_is_an_error(self, site: Site) -> None:
        site.answers = [status("307 On", Location="http://user:word@b.example/")]
        answer = await post("http://a.example/", Outside(site.port).sender())
        assert answer == CallbackResponse(
            307, "redirected: a URL must not contain a user name or password"
        )


class TestTls:
    @pytest_asyncio.fixture
    async def secure(self, tmp_path: Path) -> AsyncIterator[tuple[Site, ssl.SSLContext]]:
        """An HTTPS server for localhost and a.example, and a client context that trusts its CA."""
        authority = careless_authority(time.time())
        pair = authority.sign([*LOOPBACK, dns("a.example")], time.time())
        chain, key = tmp_path / "site.crt", tmp_path / "site.key"
        chain.write_bytes(pair.certificate_pem)
        key.write_bytes(pair.key_pem)
        server_side = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        server_side.load_cert_chain(chain, key)
        site = Site()
        server = await asyncio.start_server(site.serve, "127.0.0.1", 0, ssl=server_side)
        async with server:
            site.port = server.sockets[0].getsockname()[1]
            yield site, verifying_context(authority.certificate_pem.decode())

    async def test_certificate_is_verified_against_the_host_name(
        self, secure: tuple[Site, ssl.SSLContext]
    ) -> None:
        site, tls = secure
        outside = Outside(site.port)
        assert await post("https://a.example/x", outside.sender(tls)) == CallbackResponse(200)
        assert outside.dialled == [OUTSIDE]
        answer = await post("https://b.example/x", outside.sender(tls))
        assert "b.example" in answer.error
        assert "certificate is not valid for" in answer.error
        assert len(site.heads) == 1

    async def test_certificate_from_an_untrusted_ca_is_rejected(
        self, secure: tuple[Site, ssl.SSLContext]
    ) -> None:
        answer = await post("https://a.example/x", Outside(secure[0].port).sender())
        assert "unable to get local issuer certificate" in answer.error

    async def test_redirect_from_https_to_http_is_not_followed(
        self, secure: tuple[Site, ssl.SSLContext]
    ) -> None:
        site, tls = secure
        site.answers = [status("307 Down", Location="http://a.example/")]
        answer = await post("https://a.example/x", Outside(site.port).sender(tls))
        assert answer == CallbackResponse(
            307, "redirected: a redirect from https to http://a.example/ is not allowed"
        )


class TestEgressRulesOfTheDomain:
    RULES = (EgressRule(protocol="tcp", destinations=[OUTSIDE], ports=["80"]),)

    async def test_only_an_address_that_the_egress_rules_allow_is_dialled(self, site: Site) -> None:
        world = Outside(site.port)
        world.names["hook.example"] = ["127.0.0.1", OUTSIDE]
        answer = await world.sender().post("http://hook.example/", b"", 10, "k", self.RULES)
        assert (answer, world.dialled) == (CallbackResponse(200), [OUTSIDE])

    async def test_egress_rules_apply_to_redirects(self, site: Site) -> None:
        world = Outside(site.port)
        site.answers = [status("307 Moved", Location="http://other.example:81/"), OK]
        answer = await world.sender().post("http://hook.example/", b"", 10, "k", self.RULES)
        assert f"egress_rules do not allow {OUTSIDE}, TCP port 81" in answer.error
        assert len(site.heads) == 1
