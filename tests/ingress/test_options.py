"""Redirects, sticky sessions, compression, prefixes, headers and limits, with real applications."""

import json
import os
import subprocess
from contextlib import closing, suppress

import pytest

from tests.cluster.waiting import until
from tests.ingress.image import APPS, NODE_MODULES
from tests.ingress.site import ZONE, Site

pytestmark = pytest.mark.timeout(600)


def curl(site: Site, url: str, *options: str) -> str:
    """Run curl against the router for any host name, following redirects and verifying TLS."""
    site.await_reload()
    command = ["curl", "-sSL", "--noproxy", "*", "--connect-to", "::127.0.0.1:"]
    command += ["--cacert", str(site.trusted_pem), *options, url]
    return subprocess.run(command, capture_output=True, text=True, check=True, timeout=60).stdout


def socket_io_transports(site: Site, host: str) -> list[str]:
    client = ["node", str(APPS / "socket_io_clients.js"), f"http://{host}:{site.http_port}"]
    environment = {"PATH": os.environ["PATH"], "NODE_PATH": str(NODE_MODULES)}
    return json.loads(subprocess.check_output([*client, "20"], env=environment, timeout=60))


def test_curl_reaches_django_from_www_over_https(site: Site) -> None:
    www = f"www.{ZONE}"
    options = ("--https-redirect", "--hsts", "365d", "--redirect-from", www)
    host = site.start("shop", "django", "-e", "FORCE_SSL=1", *options)
    until("the instance is routed", lambda: site.request(host, tls=True).status == 200)
    seen = json.loads(curl(site, f"http://{www}:{site.http_port}/cart?item=1", "--data", "a=b"))
    assert seen["url"] == f"https://{host}:{site.https_port}/cart?item=1"
    assert (seen["method"], seen["body_bytes"]) == ("POST", 3)
    assert site.request(host, tls=True).headers["Strict-Transport-Security"] == "max-age=31536000"


def test_socket_io_works_with_only_the_sticky_option(site: Site, tmp_path) -> None:
    host = site.start("chat", "express", instances=3)
    until("all are routed", lambda: len({site.request(host).json["index"] for _ in range(6)}) == 3)
    assert "xhr post error" in socket_io_transports(site, host)
    site.run("route", "set", host, "--sticky")
    until("a cookie", lambda: site.request(host).headers["Set-Cookie"])
    assert socket_io_transports(site, host) == ["websocket"] * 20

    url, jar = f"https://{host}:{site.https_port}/", str(tmp_path / "cookies")
    addresses = [f"127.0.1.{n}" for n in range(1, 21)]

    def indexes(*options: str) -> set[int]:
        return {json.loads(curl(site, url, "--interface", a, *options))["index"] for a in addresses}

    assert len(indexes()) > 1
    assert len(indexes("--cookie", jar, "--cookie-jar", jar)) == 1


def test_an_idle_websocket_is_closed_after_its_timeout(site: Site) -> None:
    host = site.start("idle", "express", "--websocket-timeout", "1s")
    upgrade = {"Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Version": "13"}
    upgrade["Sec-WebSocket-Key"] = "AAAAAAAAAAAAAAAAAAAAAA=="
    with closing(site.connect(host)) as connection:
        connection.request("GET", "/socket.io/?EIO=4&transport=websocket", headers=upgrade)
        connection.sock.settimeout(20)  # Socket.IO sends its first ping after 25 s
        received = connection.sock.makefile("rb").read()
    assert received.startswith(b"HTTP/1.1 101")


@pytest.mark.parametrize("app", ["django", "express"])
def test_route_options_modify_and_limit_requests(site: Site, app: str, tmp_path) -> None:
    host = site.start(f"{app}-api", app)
    site.run(
        *("lrp", "update", f"{app}-api", "--route", f"{host}/v1", "--strip-prefix", "--compress"),
        "--no-https-redirect",
        *("--request-header", "X-Tenant: 100% $HOME", "--response-header", "X-Frame-Options: DENY"),
        *("--response-timeout", "2s", "--max-body", "1m"),
    )
    until("the prefix is removed", lambda: site.request(host, "/v1/a?b").json["path"] == "/a?b")
    response = site.request(host, "/v1")
    assert response.json["headers"]["x-tenant"] == "100% $HOME"
    assert response.headers["X-Frame-Options"] == "DENY"
    assert "x-tenant" not in site.request(host, "/v2").json["headers"]

    url = f"https://{host}:{site.https_port}/v1"
    page, _, size = curl(site, f"{url}/page", "--compressed", "-w", "%{size_download}").rpartition(
        "\n"
    )
    assert page.count("A paragraph.") == 1000
    assert int(size) < len(page) / 10

    assert site.request(host, "/v1/slow?s=0.1").status == 200
    assert site.request(host, "/v1/slow?s=5").status == 504

    def upload(size_kb: int, *options: str, path: str = "") -> str:
        (tmp_path / "body").write_bytes(b"x" * size_kb * 1024)
        body = ("--data-binary", f"@{tmp_path / 'body'}")
        return curl(site, url + path, *body, "-o", "/dev/null", "-w", "%{http_code}", *options)

    streamed = ("-H", "Transfer-Encoding: chunked")
    for version in ("--http1.1", "--http2"):
        assert upload(1024, version) == upload(1, version, *streamed) == "200"
    assert upload(1025, "--http1.1", "-H", "Expect: 100-continue") == "413"
    # A client that is still sending may see a reset instead of the response, so check the log.
    # With HAProxy 2.6, it may also send the request again.
    cases = (("--http2",), ("--http2", *streamed), ("--http1.1", *streamed))
    for number, options in enumerate(cases):
        with suppress(subprocess.CalledProcessError):
            upload(1025, *options, path=f"/large/{number}")

    def logged() -> set[tuple[str, int]]:
        lines = site.run("route", "logs", host, "-o", "json").records
        return {(each["path"], each["status"]) for each in lines if "/large/" in each["path"]}

    rejected = {("/v1/large/0", 413), ("/v1/large/1", 411), ("/v1/large/2", 411)}
    until("each large request is rejected", lambda: logged() == rejected)
