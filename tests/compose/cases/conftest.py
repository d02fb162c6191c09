"""One Docker Engine and one diegod cluster for all cases, on a private network."""

import uuid
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.cluster.machines import Machine, machines
from tests.cluster.terminal import new_terminal
from tests.compose.cases import images
from tests.compose.cases.comparison import Comparison
from tests.compose.cases.engines import Diegod, Docker, diegod_on, docker_on

Engines = tuple[Docker, Diegod, Machine]


@pytest.fixture(scope="package")
def archives(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Path]:
    """The archive of each image, by its name."""
    return {image: archive for archive, image in images.archives(tmp_path_factory.mktemp("i"))}


@pytest.fixture(scope="package")
def engines(
    tmp_path_factory: pytest.TempPathFactory, archives: dict[str, Path]
) -> Iterator[Engines]:
    """Both engines with the images of the cases, and a client's machine."""
    directory = tmp_path_factory.mktemp("e")
    with (
        machines(4) as (client, host, *cells),
        docker_on(host, directory / "d") as docker,
        diegod_on(cells, new_terminal(directory / "h")) as diegod,
    ):
        for image, archive in archives.items():
            docker.load(archive, image)
            diegod.load(archive, image)
        yield docker, diegod, client


@pytest.fixture
def compare(engines: Engines, tmp_path: Path) -> Comparison:
    return Comparison(*engines, tmp_path, f"p{uuid.uuid4().hex[:8]}")
