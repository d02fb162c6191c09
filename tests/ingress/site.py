"""A dev cluster with a separate router that serves HTTP and HTTPS, and clients for it."""

import fcntl
import json
import os
import socket
import ssl
from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager
from dataclasses import dataclass, field
from http.client import HTTPConnection, HTTPMessage
from pathlib import Path
from typing import Any

from diegod.process.ports import free_ports
from tests.cluster.dev import Dev, dev_cluster
from tests.cluster.router_process import RouterProcess, router
from tests.cluster.terminal import Done, new_terminal
from tests.cluster.waiting import until
from tests.ingress.image import COMMANDS, archive
from tests.unit.router.self_signed import self_signed

IMAGE = "web-apps"
#: The router has a certificate for each direct subdomain of this name.
ZONE = "site.test"
_COMMAND_S = 180.0
_REQUEST_S = 45.0


@dataclass(frozen=True)
class Response:
    status: int
    headers: HTTPMessage
    body: bytes

    @property
    def json(self) -> Any:
        assert self.status == 200, (self.status, self.body)
        return json.loads(self.body)


@dataclass
class Site:
    dev: Dev
    router: RouterProcess
    https_port: int
    certificates: Path  # the router's directory
    started: list[str] = field(default_factory=list)

    @property
    def http_port(self) -> int:
        return self.router.port

    @property
    def trusted_pem(self) -> Path:
        return self.certificates / "site.pem"

    def run(self, *arguments: str, given: bytes = b"") -> Done:
        """Run a diegod command that must succeed."""
        return self.dev.run(*arguments, given=given, timeout_s=_COMMAND_S).succeeded()

    def start(self, name: str, app: str, *flags: str, instances: int = 1) -> str:
        """Run `django`, `express` or `grpc` as an LRP with a route, and return its host name.

        The route also serves plain HTTP, unless the flags redirect it or set a password.
        """
        host = f"{name}.{ZONE}"
        self.started.append(name)
        self.run(
            *("lrp", "run", name, "--image", IMAGE, "-n", str(instances), "-m", "256"),
            *("--port", "8080", "--check", "tcp:8080", "--min-healthy", "200ms"),
            *("--route", host, "--no-https-redirect", *flags, "--", *COMMANDS[app]),
        )
        until(f"a route to {name}", lambda: self.request(host).status not in (404, 503))
        return host

    def remove_started(self) -> None:
        while self.started:
            self.dev.run("lrp", "rm", self.started.pop(), timeout_s=_COMMAND_S)

    def await_reload(self) -> None:
        """Wait until HAProxy has finished reloading.

        During a reload, both HAProxy processes accept connections for a moment. A test that has
        seen a change must not see the old routes afterwards.
        """
        for directory in self.router.config.parent.glob("run/router-*/haproxy"):
            descriptor = os.open(directory, os.O_RDONLY)
            try:
                fcntl.flock(descriptor, fcntl.LOCK_SH)
            finally:
                os.close(descriptor)

    def connect(self, host: str, *, tls: bool = False) -> HTTPConnection:
        """Open a keep-alive connection to the router. With TLS, the certificate is verified."""
        self.await_reload()
        port = self.https_port if tls else self.http_port
        connection = HTTPConnection(host, port, timeout=_REQUEST_S)
        connection.auto_open = 0  # it would look up the host name
        connection.sock = socket.create_connection(("127.0.0.1", port), _REQUEST_S)
        if tls:
            context = ssl.create_default_context(cafile=self.trusted_pem)
            connection.sock = context.wrap_socket(connection.sock, server_hostname=host)
        return connection

    def request(
        self,
        host: str,
        path: str = "/",
        *,
        method: str = "GET",
        headers: Mapping[str, str] | None = None,
        body: Any = None,
        tls: bool = False,
    ) -> Response:
        with closing(self.connect(host, tls=tls)) as connection:
            connection.request(method, path, body, dict(headers or {}))
            response = connection.getresponse()
            return Response(response.status, response.headers, response.read())


@contextmanager
def running_site(directory: Path, *router_settings: str) -> Iterator[Site]:
    """Run a site. `router_settings` are TOML lines that start in the HAProxy emitter's table."""
    certificates = directory / "certificates"
    certificates.mkdir(parents=True)
    (certificates / "site.pem").write_text(self_signed(f"*.{ZONE}"))
    with dev_cluster(new_terminal(directory / "home"), "runc", "--cells", "2") as dev:
        dev.run("image", "import", str(archive()), "--name", IMAGE, timeout_s=300).succeeded()
        http_port, https_port = free_ports(2)
        own = ("[router]", f"certificates = {json.dumps(str(certificates))}")
        settings = (f"https_port = {https_port}", *router_settings, *own)
        with router(dev, directory, http_port, *settings) as process:
            until("the router is ready", process.is_ready)
            yield Site(dev, process, https_port, certificates)
