"""These tests take minutes, so only `make test-push` collects them."""

import os
from collections.abc import Iterator

import pytest

from tests.cluster import ready_program
from tests.push.cluster import PushCluster, push_cluster

if "DIEGOD_TEST_PUSH" not in os.environ:
    collect_ignore_glob = ["test_*.py"]


@pytest.fixture(scope="session")
def shared_cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[PushCluster]:
    try:
        with push_cluster(tmp_path_factory.mktemp("push")) as cluster:
            yield cluster
    finally:
        ready_program.close()


@pytest.fixture
def cluster(shared_cluster: PushCluster) -> Iterator[PushCluster]:
    """All tests share one cluster. A test's apps are removed afterwards."""
    before = set(shared_cluster.sources.iterdir())
    yield shared_cluster
    for directory in set(shared_cluster.sources.iterdir()) - before:
        shared_cluster.dev.run("app", "rm", "--yes", "--detach", directory.name)
