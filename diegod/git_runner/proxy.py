"""An HTTPS proxy that lets a preview's checkout reach only the Git server and public addresses.

The checkout runs in production's domain, and a branch chooses the URLs of submodules and LFS files.
The proxy checks resolved addresses, so it also covers redirects and the replies of LFS servers.
"""

import select
import socket
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from diegod.http.addresses import refusal_inside
from diegod.http.blocking_client import RequestFailedError, any_address, open_tunnel
from diegod.http.url import BadUrlError

_HINT = "the checkout of a preview reaches no internal service except the Git server"
_CHUNK_BYTES = 1 << 16


class CheckoutProxy(ThreadingHTTPServer):
    request_queue_size = 64  # Git LFS opens eight connections at once

    def __init__(self, git_host: str) -> None:
        super().__init__(("127.0.0.1", 0), _Tunnel)
        self.git_host = git_host
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.error = ""  # why the last connection has failed, which Git does not report


class _Tunnel(BaseHTTPRequestHandler):
    """Every other method, and so plain HTTP, is rejected."""

    server: CheckoutProxy

    def do_CONNECT(self) -> None:
        host, _, port = self.path.lower().rpartition(":")
        try:
            upstream = open_tunnel(
                host, int(port), any_address if host == self.server.git_host else _public
            )
        except (RequestFailedError, BadUrlError, OSError, ValueError) as error:
            self.server.error = str(error)
            self.send_error(HTTPStatus.FORBIDDEN)
            return
        with upstream, suppress(OSError):
            self.send_response(HTTPStatus.OK)
            self.end_headers()
            _relay(self.connection, upstream)

    def log_message(self, *_: Any) -> None:
        pass


def _public(address: str, _port: int) -> str:
    return refusal_inside(address, (), _HINT)


def _relay(client: socket.socket, upstream: socket.socket) -> None:
    while True:
        for source in select.select([client, upstream], [], [])[0]:
            if not (data := source.recv(_CHUNK_BYTES)):
                return
            (upstream if source is client else client).sendall(data)


@contextmanager
def checkout_proxy(git_host: str) -> Iterator[CheckoutProxy]:
    with CheckoutProxy(git_host) as proxy:
        threading.Thread(target=proxy.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield proxy
        finally:
            proxy.shutdown()
