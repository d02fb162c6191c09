"""Fixtures of the cluster tests: one cluster per worker and backend, except in startup tests.

A test must use unique names, and leave the shared cluster with all processes running and no tasks
or LRPs.
"""

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from tests.cluster import browser
from tests.cluster.dev import BACKENDS, Dev, dev_cluster
from tests.cluster.terminal import Terminal, new_terminal
from tests.sharing import SharedClusters


@pytest.fixture
def terminal(tmp_path: Path) -> Terminal:
    """The terminal of a new user."""
    return new_terminal(tmp_path / "home")


@pytest.fixture
async def tab(tmp_path: Path) -> AsyncIterator[browser.Tab]:
    if browser.program() is None:
        pytest.skip("needs chromium")
    async with browser.chromium(tmp_path / "profile") as tab:
        yield tab


@pytest.fixture(scope="module", params=BACKENDS)
def dev(
    request: pytest.FixtureRequest,
    dev_clusters: SharedClusters,
    tmp_path_factory: pytest.TempPathFactory,
) -> Dev:
    """A dev cluster of one member and two cells."""
    backend = request.param
    return dev_clusters.get(
        backend,
        lambda: dev_cluster(new_terminal(tmp_path_factory.mktemp(backend) / "home"), backend),
    )
