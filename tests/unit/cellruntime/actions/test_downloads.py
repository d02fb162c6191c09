"""Downloads from a real server on loopback, and the download cache."""

import hashlib
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from ipaddress import ip_network
from pathlib import Path

import pytest

from diegod.cellruntime.actions.downloads import DownloadCache, DownloadError
from diegod.v1.definition_pb2 import DownloadAction
from diegod.world import SystemClock

pytestmark = pytest.mark.integration

LOOPBACK = [ip_network("127.0.0.0/8")]


class Origin:
    """An HTTP server that serves the same content at every path and records the requests."""

    def __init__(self) -> None:
        self.content = b"first"
        self.asked: list[dict[str, str]] = []
        self.extra: dict[str, str] = {}
        self.length: int | None = None
        origin = self

        class Handler(BaseHTTPRequestHandler):
            def log_message(self, *_: object) -> None: ...

            def do_GET(self) -> None:
                origin.asked.append(dict(self.headers))
                tag = f'"{hashlib.md5(origin.content).hexdigest()}"'
                if self.path == "/gone":
                    self.send_error(404, "Not Here")
                elif self.path.startswith("/to?"):
                    self.send_response(302)
                    self.send_header("Location", self.path[4:])
                    self.end_headers()
                elif self.headers.get("If-None-Match") == tag:
                    self.send_response(304)
                    self.end_headers()
                else:
                    self.send_response(200)
                    self.send_header("ETag", tag)
                    length = len(origin.content) if origin.length is None else origin.length
                    self.send_header("Content-Length", str(length))
                    self.end_headers()
                    self.wfile.write(origin.content)

        self.server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server.server_port}"
        threading.Thread(target=self.server.serve_forever, daemon=True).start()


@pytest.fixture
def origin() -> Iterator[Origin]:
    origin = Origin()
    yield origin
    origin.server.shutdown()
    origin.server.server_close()


@pytest.fixture
def cache(tmp_path: Path) -> DownloadCache:
    return DownloadCache(tmp_path / "cache", SystemClock(), bytes_max=1000, allowed=LOOPBACK)


def download(url: str, **more: object) -> DownloadAction:
    return DownloadAction(**{"from": url, "to": "/data", **more})


def fetch(cache: DownloadCache, tmp_path: Path, wanted: DownloadAction, domain: str = "d") -> bytes:
    place = tmp_path / "place"
    cache.provide(wanted, domain, place)
    return place.read_bytes()


def test_an_unchanged_file_is_not_downloaded_again(
    cache: DownloadCache, origin: Origin, tmp_path: Path
) -> None:
    wanted = download(f"{origin.url}/x")
    assert fetch(cache, tmp_path, wanted) == b"first"
    assert fetch(cache, tmp_path, wanted) == b"first"
    assert "If-None-Match" in origin.asked[1]
    origin.content = b"second"
    assert fetch(cache, tmp_path, wanted) == b"second"


def test_a_file_with_a_cached_checksum_needs_no_request(
    cache: DownloadCache, origin: Origin, tmp_path: Path
) -> None:
    value = hashlib.sha256(b"first").hexdigest().upper()
    wanted = download(f"{origin.url}/x", checksum_algorithm="sha256", checksum_value=value)
    for _ in range(3):
        assert fetch(cache, tmp_path, wanted) == b"first"
    assert len(origin.asked) == 1


def test_a_file_with_the_wrong_checksum_is_rejected(
    cache: DownloadCache, origin: Origin, tmp_path: Path
) -> None:
    wanted = download(f"{origin.url}/x", checksum_algorithm="md5", checksum_value="0" * 32)
    with pytest.raises(DownloadError, match="checksum mismatch"):
        fetch(cache, tmp_path, wanted)
    assert not (tmp_path / "place").exists()


@pytest.mark.parametrize(
    ("path", "why"),
    [
        ("/gone", "HTTP 404 Not Here"),
        ("/to?ftp://a.example/", "must start with http:// or https://"),
        ("/to?http://169.254.169.254/latest", "169.254.169.254 is link-local"),
        ("/to?http://10.1.2.3/", r"10.1.2.3 is a private address \(.*\[cell.downloads\]"),
        ("/to?/to?/to?/to?/to?/to?/x", "redirected more than 5 times"),
    ],
)
def test_a_failed_download_reports_the_reason(
    cache: DownloadCache, origin: Origin, tmp_path: Path, path: str, why: str
) -> None:
    with pytest.raises(DownloadError, match=why):
        fetch(cache, tmp_path, download(f"{origin.url}{path}"))


@pytest.mark.parametrize("host", ["127.0.0.1", "localhost", "0x7f.1", "[::ffff:127.0.0.1]"])
def test_an_internal_address_is_rejected_unless_the_cell_allows_it(
    origin: Origin, tmp_path: Path, host: str
) -> None:
    strict = DownloadCache(tmp_path / "strict", SystemClock(), bytes_max=1000)
    url = f"http://{host}:{origin.server.server_port}/x"
    with pytest.raises(DownloadError, match="private address"):
        fetch(strict, tmp_path, download(url))
    assert origin.asked == []


def test_a_file_larger_than_the_cache_is_rejected(
    cache: DownloadCache, origin: Origin, tmp_path: Path
) -> None:
    origin.content = b"x" * 1001
    with pytest.raises(DownloadError, match="exceeds"):
        fetch(cache, tmp_path, download(f"{origin.url}/x"))


def test_a_truncated_download_fails(cache: DownloadCache, origin: Origin, tmp_path: Path) -> None:
    origin.length = 100
    origin.content = b"half"
    with pytest.raises(DownloadError):
        fetch(cache, tmp_path, download(f"{origin.url}/x"))
    assert list((tmp_path / "cache").iterdir()) == []


def test_cache_eviction_leaves_a_containers_copy_intact(
    cache: DownloadCache, origin: Origin, tmp_path: Path
) -> None:
    origin.content = b"x" * 600
    cache.provide(download(f"{origin.url}/1"), "d", tmp_path / "one")
    cache.provide(download(f"{origin.url}/2"), "d", tmp_path / "two")
    assert len(list((tmp_path / "cache").glob("*.file"))) == 1
    assert (tmp_path / "one").read_bytes() == origin.content


def test_domains_do_not_share_cached_downloads(
    cache: DownloadCache, origin: Origin, tmp_path: Path
) -> None:
    value = hashlib.sha1(b"first").hexdigest()
    wanted = download(
        f"{origin.url}/x", cache_key="k", checksum_algorithm="sha1", checksum_value=value
    )
    fetch(cache, tmp_path, wanted, "a")
    fetch(cache, tmp_path, wanted, "b")
    assert len(origin.asked) == 2


def test_a_redirect_to_another_host_drops_the_authorization_header(
    cache: DownloadCache, origin: Origin, tmp_path: Path
) -> None:
    other = f"http://localhost:{origin.server.server_port}/x"
    fetch(
        cache, tmp_path, download(f"{origin.url}/to?{other}", headers={"Authorization": "secret"})
    )
    assert [asked.get("Authorization") for asked in origin.asked] == ["secret", None]


def test_other_headers_or_another_url_under_one_key_get_their_own_file(
    cache: DownloadCache, origin: Origin, tmp_path: Path
) -> None:
    fetch(cache, tmp_path, download(f"{origin.url}/x", cache_key="k", headers={"X-Key": "a"}))
    fetch(cache, tmp_path, download(f"{origin.url}/x", cache_key="k", headers={"X-Key": "b"}))
    fetch(cache, tmp_path, download(f"{origin.url}/y", cache_key="k", headers={"X-Key": "a"}))
    assert ["If-None-Match" in asked for asked in origin.asked] == [False] * 3
