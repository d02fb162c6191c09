"""These tests take minutes, so only `make test-ingress` collects them."""

import os
from collections.abc import Iterator

import pytest

from tests.cluster import ready_program
from tests.ingress.site import Site, running_site

if "DIEGOD_TEST_INGRESS" not in os.environ:
    collect_ignore_glob = ["test_*.py"]


@pytest.fixture(scope="session", autouse=True)
def _close_command_server() -> Iterator[None]:
    """`Terminal.run` starts a server process, which the leak check would report."""
    yield
    ready_program.close()


@pytest.fixture(scope="session")
def shared_site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    with running_site(tmp_path_factory.mktemp("site")) as site:
        yield site


@pytest.fixture
def site(shared_site: Site) -> Iterator[Site]:
    """All tests share one cluster. The LRPs in `started` are removed after each test."""
    yield shared_site
    shared_site.remove_started()
