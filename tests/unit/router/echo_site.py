"""A real HAProxy in front of HTTP servers that describe each request."""

import asyncio
import json
import ssl
import threading
from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from http.client import HTTPConnection, HTTPMessage, HTTPSConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from diegod.contracts.routes import HttpRoute, RouteTable, RouteTarget, ServicePort
from diegod.process.ports import free_ports
from diegod.router.haproxy_emitter import HaproxyEmitter


class _Echo(BaseHTTPRequestHandler):
    """A handler that returns request header X-Reply-NAME as NAME, and never responds to /silent."""

    protocol_version = "HTTP/1.1"

    def handle(self) -> None:
        with suppress(ConnectionResetError):  # HAProxy closes an idle connection with a reset
            super().handle()

    def do_GET(self) -> None:
        if self.path == "/silent":
            self.rfile.read(1)
            self.close_connection = True
            return
        headers = {name.lower(): value for name, value in self.headers.items()}
        described = {"path": self.path, "headers": headers, "body_bytes": len(self._body())}
        body = json.dumps({**described, "instance": self.server.instance}).encode()
        reply = {"content-type": "application/json", "content-length": str(len(body))}
        reply |= {name[8:]: v for name, v in headers.items() if name.startswith("x-reply-")}
        self.send_response(200)
        for name, value in reply.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    def do_POST(self) -> None:
        self.do_GET()

    def log_message(self, *_: Any) -> None:
        pass

    def _body(self) -> bytes:
        if "transfer-encoding" not in self.headers:
            return self.rfile.read(int(self.headers.get("content-length", 0)))
        body = b""
        while size := int(self.rfile.readline(), 16):
            body += self.rfile.read(size + 2)[:-2]
        self.rfile.readline()
        return body


@contextmanager
def echo_service(instances: int = 1) -> Iterator[ServicePort]:
    servers = [ThreadingHTTPServer(("127.0.0.1", 0), _Echo) for _ in range(instances)]
    for index, server in enumerate(servers):
        server.instance = f"web-{index}"
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
    try:
        targets = (
            RouteTarget(each.instance, index, "127.0.0.1", each.server_port)
            for index, each in enumerate(servers)
        )
        yield ServicePort("web", "default", "http", 8080, tuple(targets))
    finally:
        for server in servers:
            server.shutdown()
            server.server_close()


@dataclass(frozen=True)
class Echoed:
    status: int
    headers: HTTPMessage
    body: bytes

    @property
    def request(self) -> dict[str, Any]:
        """The request that the application received."""
        assert self.status == 200, (self.status, self.body)
        return json.loads(self.body)


class EchoRouter:
    def __init__(self, directory: Path, **settings: object) -> None:
        self.http_port, self.https_port = free_ports(2)
        ports = {"http_port": self.http_port, "https_port": self.https_port}
        self.emitter = HaproxyEmitter(directory, {"address": "127.0.0.1", **ports, **settings})

    async def serve(self, *routes: HttpRoute, **table: Any) -> None:
        ports = tuple(each.to for each in routes)
        await self.emitter.emit(RouteTable(ports, routes, **table))

    async def send(
        self,
        host: str,
        path: str = "/",
        headers: Mapping[str, str] | None = None,
        *,
        body: Any = None,
        tls: bool = False,
        source: str = "127.0.0.1",
    ) -> Echoed:
        """Send a request, as a POST if it has a body."""

        def exchange() -> Echoed:
            options: dict[str, Any] = {"timeout": 20, "source_address": (source, 0)}
            if tls:
                context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
                context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
                client = HTTPSConnection("127.0.0.1", self.https_port, context=context, **options)
            else:
                client = HTTPConnection("127.0.0.1", self.http_port, **options)
            with closing(client):
                method = "GET" if body is None else "POST"
                client.request(method, path, body, {"Host": host, **(headers or {})})
                response = client.getresponse()
                return Echoed(response.status, response.headers, response.read())

        return await asyncio.to_thread(exchange)
