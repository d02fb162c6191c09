"""Which servers the runner's programs connect to. All of them are on loopback."""

import shlex
import ssl
import subprocess
import threading
import time
from contextlib import closing, contextmanager
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from diegod.git_runner.git import git_for
from diegod.git_runner.post import post_all
from diegod.git_runner.proxy import checkout_proxy
from diegod.v1.git_pb2 import GitPost, GitRemote
from tests.unit.router.self_signed import self_signed


class Redirecting(BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.server.requests.append((self.path, self.headers.get("Authorization")))
        status, headers = getattr(self.server, "response", (307, {"Location": "/moved"}))
        self.send_response(status)
        for each in headers.items():
            self.send_header(*each)
        self.end_headers()

    do_CONNECT = do_POST  # noqa: N815

    def log_message(self, *_):
        pass


@contextmanager
def server(certificate=None):
    with ThreadingHTTPServer(("127.0.0.1", 0), Redirecting) as running:
        running.requests = []
        if certificate:
            tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            tls.load_cert_chain(certificate)
            running.socket = tls.wrap_socket(running.socket, server_side=True)
        threading.Thread(target=running.serve_forever, args=(0.01,)).start()
        try:
            yield running
        finally:
            running.shutdown()


@pytest.fixture(autouse=True)
def _no_proxies(monkeypatch):
    for name in ("https_proxy", "no_proxy", "HTTPS_PROXY", "NO_PROXY"):
        monkeypatch.delenv(name, raising=False)


def through(proxy, host, port):
    with closing(HTTPConnection("127.0.0.1", proxy.server_port, timeout=10)) as connection:
        connection.set_tunnel(host, port)
        connection.request("POST", "/")
        return connection.getresponse().status


def test_a_previews_checkout_reaches_the_git_server_and_no_other_internal_address():
    with server() as internal, checkout_proxy("localhost") as proxy:
        with pytest.raises(OSError, match="403"):
            through(proxy, "127.0.0.1", internal.server_port)
        assert "reaches no internal service" in proxy.error
        with closing(HTTPConnection("127.0.0.1", proxy.server_port, timeout=10)) as plain:
            plain.request("POST", f"http://localhost:{internal.server_port}/")
            assert plain.getresponse().status == 501
        assert not internal.requests
        assert through(proxy, "LocalHost", internal.server_port) == 307


def test_the_operators_proxy_is_used_after_the_check(monkeypatch):
    with server() as upstream, checkout_proxy("localhost") as proxy:
        monkeypatch.setenv("https_proxy", f"127.0.0.1:{upstream.server_port}")
        for host in ("127.0.0.1", "localhost"):
            with pytest.raises(OSError, match="403"):
                through(proxy, host, 443)
        assert upstream.requests == [("localhost:443", None)]


@pytest.mark.parametrize(
    ("url", "target", "is_direct"),
    [
        ("ssh://git@git.example:2222/a", "-p 2222 git@GIT.example", True),
        ("git@[::1]:a", "git@::1", True),
        ("ssh://git@git.example:2222/a", "-p 5432 git@git.example", False),
        ("ssh://git@git.example:2222/a", "-p 2222 git@db.example", False),
        ("https://git.example/a", "-p 443 git@git.example", False),
    ],
)
def test_ssh_connects_only_to_the_connected_server(url, target, is_direct):
    with git_for(GitRemote(url=url)) as git:
        command = shlex.split(f"{git.environ['GIT_SSH_COMMAND']} -G {target}")
        settings = subprocess.run(command, env=git.environ, capture_output=True, check=True).stdout
    assert (b"\nproxycommand " not in settings) == is_direct


def test_a_status_follows_no_redirect_and_needs_a_trusted_certificate(tmp_path):
    (tmp_path / "pem").write_text(pem := self_signed("localhost"))
    with server(tmp_path / "pem") as forge:
        url = f"https://localhost:{forge.server_port}/statuses"
        untrusted = GitPost(url=url, headers={"Authorization": "Bearer t"}, body="{}")
        trusted = GitPost(ca_pem=pem)
        trusted.MergeFrom(untrusted)
        first, second = post_all([trusted, untrusted, trusted])
    assert (first.status, "certificate" in second.error) == (307, True)
    assert forge.requests == [("/statuses", "Bearer t")]


@pytest.mark.parametrize(
    ("status", "headers", "pause_s"),
    [
        (401, {}, 0),
        (429, {"Retry-After": "900"}, 900),
        (429, {"Retry-After": "soon"}, 0),
        (403, {"X-RateLimit-Remaining": "0", "X-RateLimit-Reset": "{reset}"}, 1800),
    ],
)
def test_a_server_that_rejects_the_client_gets_no_further_status(
    tmp_path, status, headers, pause_s
):
    (tmp_path / "pem").write_text(pem := self_signed("localhost"))
    with server(tmp_path / "pem") as forge:
        reset = int(time.time()) + 1800
        forge.response = status, {name: x.format(reset=reset) for name, x in headers.items()}
        post = GitPost(url=f"https://localhost:{forge.server_port}/", body="{}", ca_pem=pem)
        [result] = post_all([post, post])
    assert (result.status, len(forge.requests)) == (status, 1)
    assert pause_s - 60 < result.retry_after_s <= pause_s
