"""The request that `diegod push` sends to its URLs, with a real HAProxy where one is involved."""

import socket
import ssl
import subprocess
import sys
import threading
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest

from diegod.contracts.routes import Certificate, HttpOptions, HttpRoute
from diegod.deploy.apps import url_check
from diegod.deploy.apps.url_check import url_warnings
from diegod.http import blocking_client
from diegod.process.ports import free_ports
from diegod.world import SystemClock
from diegod.world.client_tls import verifying_context
from tests.unit.router.echo_site import EchoRouter, echo_service
from tests.unit.router.real_proxy import needs_haproxy
from tests.unit.router.self_signed import self_signed

HOST = "shop.example.localhost"
DEEP_HOST = f"a.{HOST}"
HANGING_RESOLVER = """
import socket, time
from diegod.deploy.apps import url_check
from diegod.world import SystemClock

socket.getaddrinfo = lambda *_, **__: time.sleep(600)
url_check._TIMEOUT_S = 0.3
print(url_check.url_warnings([f"http://{n}.invalid" for n in range(200)], 200, SystemClock())[0])
"""


@pytest.fixture(autouse=True)
def _no_dns(monkeypatch):
    def resolve(host, port):
        raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")

    monkeypatch.setattr(blocking_client, "resolve_host", resolve)
    monkeypatch.setenv("no_proxy", "*")


def warning(url, app_status=200):
    return "".join(url_warnings([url], app_status, SystemClock()))


@contextmanager
def responding(status, headers, tls=None):
    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(status)
            for header in headers.items():
                self.send_header(*header)
            self.end_headers()

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        if tls:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            yield server.server_port
        finally:
            server.shutdown()


def test_a_missing_record_is_named_except_for_a_wildcard():
    assert "Add a DNS record" in warning("https://shop.example")
    assert not warning("https://*.shop.example")


def test_hanging_lookups_share_one_timeout_and_do_not_delay_the_exit():
    command = [sys.executable, "-c", HANGING_RESOLVER]
    assert "DNS lookup" in subprocess.check_output(command, text=True, timeout=30)


def test_a_closed_or_silent_port_is_named(monkeypatch):
    [port] = free_ports(1)
    assert f"Open port {port}" in warning(f"https://{HOST}:{port}")
    monkeypatch.setattr(url_check, "_TIMEOUT_S", 0.3)
    with socket.create_server(("127.0.0.1", port)):
        assert f"blocks port {port}" in warning(f"https://{HOST}:{port}")


@pytest.mark.parametrize(
    ("status", "headers", "app_status", "cause"),
    [
        (301, {"Location": "/", "Set-Cookie": "a=b"}, 200, "Full (strict)"),
        (302, {"Location": "/", "Set-Cookie": "a=b"}, 200, ""),
        (302, {"Location": "https://sign-in.example/"}, 200, ""),
        (302, {"Location": "http://["}, 200, ""),
        (401, {}, 200, ""),
        (521, {}, None, "Cloudflare cannot"),
        (503, {}, 200, "works inside the cluster"),
        (500, {}, 500, ""),
    ],
)
def test_a_response_is_reported_if_the_app_is_not_its_cause(status, headers, app_status, cause):
    with responding(status, headers) as port:
        text = warning(f"http://{HOST}:{port}", app_status)
    assert cause in text if cause else not text


def test_a_proxy_without_a_certificate_for_a_deep_name_is_named():
    with responding(200, {}, ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)) as port:
        assert "Cloudflare's free certificate" in warning(f"https://{DEEP_HOST}:{port}")


@needs_haproxy
async def test_the_redirect_is_followed_and_the_certificate_is_verified(folder, monkeypatch):
    router, pem = EchoRouter(folder), self_signed("*.example.localhost")
    with echo_service() as web:
        route = HttpRoute(HOST, "/", web, HttpOptions(https_redirect=True))
        await router.serve(route, certificates=(Certificate("site", pem),))
        assert "does not trust" in warning(f"http://{HOST}:{router.http_port}")
        monkeypatch.setattr(blocking_client, "host_trust", lambda: verifying_context(pem))
        assert not warning(f"http://{HOST}:{router.http_port}")
        assert "has no certificate" in warning(f"https://{DEEP_HOST}:{router.https_port}")
