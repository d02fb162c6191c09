"""Fixtures on the cluster of tests/push/fixtures.py."""

import shutil
from collections.abc import Iterator
from contextlib import nullcontext

import pytest

from tests.databases.databases import Databases
from tests.push import fixtures
from tests.push.cluster import PushCluster
from tests.push.database import running_database
from tests.push.forge import dev_forge
from tests.push.git_app import GitApp
from tests.push.webhooks import https_router, served_dashboard

shared_cluster, usual_sources = fixtures.shared_cluster, fixtures.usual_sources


@pytest.fixture
def cluster(shared_cluster: PushCluster) -> Iterator[PushCluster]:
    """All tests share one cluster. A test's apps are removed afterwards."""
    before = set(shared_cluster.sources.iterdir())
    yield shared_cluster
    for directory in set(shared_cluster.sources.iterdir()) - before:
        shared_cluster.dev.run("app", "rm", "--yes", "--detach", directory.name)
        shutil.rmtree(directory)


@pytest.fixture
def database(cluster: PushCluster) -> Iterator[Databases]:
    with running_database(cluster) as databases:
        yield databases


@pytest.fixture(scope="module")
def forge(shared_cluster, push_clusters):
    return push_clusters.get("forge", lambda: nullcontext(dev_forge(shared_cluster)))


@pytest.fixture
def git_app(shared_cluster, forge):
    """A function that creates an app with its own repository. The app is removed afterwards."""
    apps = []

    def create(name):
        apps.append(GitApp(shared_cluster, forge, name))
        return apps[-1]

    yield create
    for each in apps:
        shared_cluster.dev.run("app", "rm", "--yes", "--force", each.name)


@pytest.fixture
def team(shared_cluster, forge, push_clusters, tmp_path_factory):
    """The router stays, because the cluster would report it as lost."""
    directory = tmp_path_factory.mktemp("https")
    routed = push_clusters.get("https", lambda: https_router(shared_cluster, directory))
    with served_dashboard(routed):
        yield routed
