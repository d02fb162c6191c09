"""A dev cluster with a mirror of the base images and a package index, and a user's commands."""

import json
import re
from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager
from dataclasses import dataclass, field
from http.client import HTTPConnection
from pathlib import Path

from tests.cluster.dev import Dev, dev_cluster, encrypted_store
from tests.cluster.terminal import Done, new_terminal
from tests.cluster.waiting import until
from tests.images import registry
from tests.ingress.site import Response
from tests.push import base_images
from tests.push.database_packages import BASE_IMAGE
from tests.push.packages import PACKAGES, add_debs, fill_index

#: The password of the package index's /private path.
INDEX_TOKEN = "s3cr3t+t0ken-of-the-index"
#: For the package index, and for databases.
MINIMAL_IMAGES = ("python:3.13", BASE_IMAGE)
_COMMAND_S = 600.0
#: The cells have unpacked the images of all tests.
_REMOVAL_S = 1500.0


@dataclass(frozen=True)
class PushCluster:
    dev: Dev
    mirror: registry.Registry
    http_port: int
    sources: Path  # has a directory for each app
    _images: set[str] = field(default_factory=set)

    def run(self, *arguments: str, given: bytes = b"") -> Done:
        """Run a diegod command that must succeed."""
        return self.dev.run(*arguments, given=given, timeout_s=_COMMAND_S).succeeded()

    def add_images(self, *names: str) -> None:
        for name in sorted({*names} - self._images):
            self.mirror.push(base_images.image_source(name), f"library/{name}")
            self._images.add(name)

    def add_usual_sources(self) -> None:
        """Add the images and packages that many tests use. A new machine needs minutes for them."""
        fill_index()
        self.add_images("python:3.12", "node:24", "node:22", "nginx:stable")

    def write(self, app: str, files: Mapping[str, str]) -> Path:
        """Write files into an app's source directory, and return that directory."""
        for name, text in files.items():
            (self.sources / app / name).parent.mkdir(parents=True, exist_ok=True)
            (self.sources / app / name).write_text(text)
        return self.sources / app

    def develop(self, app: str, image: str, script: str) -> Path:
        """Run a developer's tools in an app's source directory, and return that directory."""
        (self.sources / app).mkdir(exist_ok=True)
        self.run(
            *("task", "run", "--rm", "--image", image, "-m", "1g", "-w", f"/sources/{app}"),
            *("-v", f"{self.sources}:/sources", "--", "sh", "-ec", script),
        )
        return self.sources / app

    def try_push(self, app: str, *flags: str) -> Done:
        return self.dev.run("push", str(self.sources / app), *flags, timeout_s=_COMMAND_S)

    def push(self, app: str, *flags: str) -> str:
        """Push an app's source directory, and return all output."""
        done = self.try_push(app, *flags).succeeded()
        print(done.err)
        return done.err + done.out

    def push_from_cache(self, app: str) -> str:
        """Push, and check that the build sends no request to the package index."""
        before = self.count_index_requests()
        output = self.push(app)
        assert self.count_index_requests() == before, output
        return output

    def request(self, app: str, path: str = "/", **headers: str) -> Response:
        with closing(HTTPConnection("127.0.0.1", self.http_port, timeout=60)) as connection:
            connection.request("GET", path, headers={"Host": f"{app}.localhost", **headers})
            response = connection.getresponse()
            return Response(response.status, response.headers, response.read())

    def await_text(self, app: str, text: str, path: str = "/") -> None:
        until(f"{text!r} from {app}", lambda: text.encode() in self.request(app, path).body, 60)

    def count_index_requests(self) -> int:
        return self.request("packages", "/requests").json


@contextmanager
def push_cluster(directory: Path, cells: int = 2, **environ: str) -> Iterator[PushCluster]:
    with minimal_push_cluster(directory, cells, **environ) as cluster:
        cluster.add_usual_sources()
        yield cluster


@contextmanager
def minimal_push_cluster(directory: Path, cells: int = 2, **environ: str) -> Iterator[PushCluster]:
    """The mirror has only `MINIMAL_IMAGES`, and the index only what databases need."""
    add_debs()
    with registry.running(directory / "mirror") as mirror:
        settings = cluster_settings(directory, mirror)
        terminal = new_terminal(directory / "home").with_environ(**settings | environ)
        with dev_cluster(terminal, "runc", "--cells", str(cells)) as dev:
            port = int(re.findall(r"NAME\.localhost:(\d+)", dev.output)[0])
            cluster = PushCluster(dev, mirror, port, directory / "sources")
            cluster.add_images(*MINIMAL_IMAGES)
            start_index(cluster)
            try:
                yield cluster
            finally:  # deleting many images takes longer than `dev_cluster` waits
                dev.run("dev", "stop", timeout_s=_COMMAND_S)
                dev.run("dev", "rm", timeout_s=_REMOVAL_S)


def cluster_settings(directory: Path, mirror: registry.Registry) -> dict[str, str]:
    """Create the source directory and the store's key, and return the roles' variables."""
    sources = directory / "sources"
    sources.mkdir(exist_ok=True)
    return {
        "DIEGOD_CELL__IMAGES__MIRRORS": f'{{"docker.io" = ["{mirror.address}"]}}',
        "DIEGOD_CELL__VOLUMES__HOST__PACKAGES__PATH": json.dumps(str(PACKAGES)),
        "DIEGOD_CELL__VOLUMES__HOST__SOURCES__PATH": json.dumps(str(sources)),
        **encrypted_store(directory),
    }


def start_index(cluster: PushCluster) -> None:
    """Start the package index. Its token is encoded, because tests search the cells for it."""
    cluster.run("domain", "isolate", "packages", "--off")  # it stands in for public servers
    cluster.run(
        *("lrp", "run", "index", "-d", "packages", "--image", "python:3.13", "-m", "512"),
        *("--port", "8080", "--check", "tcp:8080", "--min-healthy", "200ms"),
        *("--route", "packages.localhost", "-e", f"TOKEN_HEX={INDEX_TOKEN.encode().hex()}"),
        *("--file", f"{Path(__file__).with_name('index_server.py')}:/index_server.py"),
        *("-v", f"{PACKAGES}:/packages:ro", "-w", "/packages", "--", "python", "/index_server.py"),
    )
    cluster.await_text("packages", "Package: jq", "/apt/Packages")
