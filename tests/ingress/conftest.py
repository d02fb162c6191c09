"""One cluster with a router for all tests of this directory."""

from collections.abc import Iterator

import pytest

from tests.ingress.site import Site, running_site


@pytest.fixture(scope="package")
def shared_site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    with running_site(tmp_path_factory.mktemp("site")) as site:
        yield site


@pytest.fixture
def site(shared_site: Site) -> Iterator[Site]:
    """All tests share one cluster. The LRPs in `started` are removed after each test."""
    yield shared_site
    shared_site.remove_started()
