"""An app with volumes stops before its replacement starts, and still fails no request."""

import itertools
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from http.client import HTTPConnection

import pytest

from diegod.router.pauses import PAUSE_S_MAX
from tests.push import generated_apps
from tests.push.cluster import PushCluster
from tests.push.generated_apps import append_text

pytestmark = [pytest.mark.root, pytest.mark.cluster]

SETTINGS = """
DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": BASE_DIR / "data/db.sqlite3"}}
MEDIA_ROOT = BASE_DIR / "media"
MIDDLEWARE.remove("django.middleware.csrf.CsrfViewMiddleware")
"""  # noqa: E501
VIEWS = """
import os
from django.conf import settings
from django.core.files.base import ContentFile
from django.core.files.storage import default_storage as files
def save(request, title):
    if request.body:
        files.save(title, ContentFile(request.body))
    return HttpResponse(Note.objects.create(title=title).pk)
def saved(request):
    sizes = {name: files.size(name) for name in files.listdir("")[1]}
    return JsonResponse({"titles": [*Note.objects.values_list("title", flat=True)], "files": sizes})
def crash(request):
    open("data/broken", "w").close()
    os.kill(os.getppid(), 9)
urlpatterns += [path("save/<title>", save), path("saved", saved), path("crash", crash)]
"""
#: Each instance locks a file of its own, and leaves a note if another instance has one locked.
#: After /crash, no instance starts: the router's retries would bridge a quick restart.
AT_START = """
import fcntl, pathlib
assert not os.path.exists("data/broken")
locks = pathlib.Path("data/locks"); locks.mkdir(exist_ok=True)
own = open(locks / os.environ["INSTANCE_GUID"], "w"); fcntl.flock(own, fcntl.LOCK_SH)
for other in set(locks.iterdir()) - {pathlib.Path(own.name)}:
    with open(other) as file:
        try: fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB); other.unlink(missing_ok=True)
        except BlockingIOError: pathlib.Path("media/second-writer").touch()
"""
CHUNK, CHUNKS = b"x" * 10_000, 15


class Visitor:
    """Repeats one kind of request, never retries it, and records the results."""

    def __init__(self, cluster: PushCluster, name: str, *, keep_alive: bool = False) -> None:
        self.name, self._keep_alive = name, keep_alive
        self._connection = HTTPConnection("127.0.0.1", cluster.http_port, timeout=120)
        self.sent: list[str] = []
        self.longest_s = 0.0

    def read(self) -> None:
        self._send("GET", "/")

    def write(self, body: Iterator[bytes] | None = None) -> None:
        self.sent.append(f"{self.name}-{len(self.sent)}")
        self._send("POST", f"/save/{self.sent[-1]}", body)

    def upload(self) -> None:
        self.write(time.sleep(0.5) or CHUNK for _ in range(CHUNKS))

    def repeat(self, request: Callable[["Visitor"], None], is_over: threading.Event) -> None:
        with closing(self._connection):
            while not is_over.wait(0.1):
                request(self)

    def _send(self, method: str, path: str, body: Iterator[bytes] | None = None) -> None:
        headers = {"Host": "django.localhost", "Content-Length": len(CHUNK) * CHUNKS if body else 0}
        started = time.monotonic()
        self._connection.request(method, path, body, headers)
        response = self._connection.getresponse()
        assert (response.status, response.read() != b"") == (200, True), (self.name, path)
        self.longest_s = max(self.longest_s, time.monotonic() - started)
        if not self._keep_alive:
            self._connection.close()


@contextmanager
def visited(requests: dict[Visitor, Callable[[Visitor], None]]) -> Iterator[None]:
    is_over = threading.Event()
    with ThreadPoolExecutor(len(requests)) as threads:
        loops = [threads.submit(each.repeat, send, is_over) for each, send in requests.items()]
        try:
            yield
        finally:
            is_over.set()
    for each in loops:
        each.result()


def seconds_until_rejected(cluster: PushCluster) -> float:
    """Return how long the first request with status 503 took."""
    for _ in range(600):
        started = time.monotonic()
        if cluster.request("django").status == 503:
            return time.monotonic() - started
        time.sleep(0.02)
    raise AssertionError("no request was rejected")


@pytest.mark.timeout(1500)
def test_django_with_uploads_and_sqlite_fails_and_repeats_no_request_in_ten_pushes(cluster):
    app = generated_apps.generate_django(cluster)
    directory = cluster.sources / "django"
    append_text(directory / "shop/settings.py", SETTINGS)
    append_text(directory / "shop/urls.py", VIEWS)
    append_text(directory / "shop/wsgi.py", AT_START)
    # With threads, the slow upload does not block the other requests.
    procfile = "web: gunicorn --threads 8 shop.wsgi\nrelease: python manage.py migrate\n"
    manifest = "applications:\n- name: django\n  update-order: start-first\n"
    cluster.write("django", {"Procfile": procfile, "manifest.yml": manifest})
    assert "update-order: start-first" in cluster.push("django")

    requests = {
        Visitor(cluster, f"{send.__name__}{number}", keep_alive=bool(number)): send
        for send, number in itertools.product((Visitor.read, Visitor.write), range(2))
    }
    requests[uploader := Visitor(cluster, "upload")] = Visitor.upload
    with visited(requests):
        for version in range(2, 12):
            app.set_version(version)
            cluster.push("django")
            assert cluster.request("django").body == b"version-%d" % version
        cluster.run("app", "restart", "django")
        cluster.run("app", "rollback", "django")
    print({each.name: (len(each.sent), round(each.longest_s, 1)) for each in requests})

    saved = cluster.request("django", "/saved").json
    assert sorted(saved["titles"]) == sorted(title for each in requests for title in each.sent)
    assert saved["files"] == dict.fromkeys(uploader.sent, len(CHUNK) * CHUNKS)

    cluster.run("app", "stop", "django")
    assert seconds_until_rejected(cluster) < PAUSE_S_MAX / 2
    cluster.run("app", "start", "django")
    cluster.request("django", "/crash")
    assert seconds_until_rejected(cluster) < PAUSE_S_MAX / 2
