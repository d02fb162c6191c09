"""Fixtures for tests with a real Docker Engine: one for all tests of a worker."""

import os
import shutil
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from diegod.contracts.backend import Owner
from diegod.rootfs.busybox import build_busybox
from plugins.docker.tests.dockerd import MISSING, Dockerd

from diegod_docker.backend import DockerBackend

MakeBackend = Callable[..., DockerBackend]


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Skip the tests marked `root` if root or a required tool is missing."""
    why = "needs root" if os.geteuid() != 0 else f"needs {', '.join(MISSING)}" if MISSING else ""
    here = Path(__file__).parent  # pytest also passes this hook the tests of other directories
    for item in items:
        if why and item.get_closest_marker("root") and item.path.is_relative_to(here):
            item.add_marker(pytest.mark.skip(reason=why))


@pytest.fixture(scope="session")
def dockerd() -> Iterator[Dockerd]:
    """A Docker Engine in a directory with a short name: a socket path has at most 107 bytes."""
    engine = Dockerd(Path(tempfile.mkdtemp(prefix="diegod-docker-")))
    try:
        engine.start()
        yield engine
    finally:
        engine.remove()


@pytest.fixture(scope="session")
def busybox(tmp_path_factory: pytest.TempPathFactory) -> Path:
    directory = tmp_path_factory.mktemp("rootfs") / "busybox"
    build_busybox(directory, Path(shutil.which("busybox") or "busybox"))
    return directory


@contextmanager
def make_backend(engine: Dockerd, tmp_path: Path, busybox: Path) -> Iterator[MakeBackend]:
    """Yield a backend factory that uses one state directory per owner and accepts more settings."""
    run_dir = Path(tempfile.mkdtemp(prefix="diegod-docker-", dir=engine.memory))
    known = {
        "host": f"unix://{engine.socket}",
        "preloaded": {"busybox": str(busybox)},
        "run_dir": str(run_dir),
    }

    def make(owner: Owner, **more: object) -> DockerBackend:
        # Setting a subnet is faster than letting Docker choose one.
        subnet = f"10.213.{owner.cell_id[-1]}.0/24"
        settings = {**known, "subnet": subnet, **more}
        return DockerBackend(owner, tmp_path / "state" / owner.cell_id, settings)

    try:
        yield make
    finally:
        shutil.rmtree(run_dir)
        engine.remove_miscounted_networks()


@pytest.fixture
def backend_factory(tmp_path: Path, busybox: Path, dockerd: Dockerd) -> Iterator[MakeBackend]:
    with make_backend(dockerd, tmp_path, busybox) as make, dockerd.inside():
        yield make
