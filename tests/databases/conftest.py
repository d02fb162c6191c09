"""Fixtures on the cluster of tests/push/fixtures.py."""

from dataclasses import replace

import pytest

from tests.databases.databases import Databases
from tests.packages.releases import FORMAT_6_COMMIT, FORMAT_7_COMMIT, unpack_source
from tests.push import fixtures

shared_cluster, usual_sources = fixtures.shared_cluster, fixtures.usual_sources


@pytest.fixture(scope="module")
def cluster(shared_cluster):
    return shared_cluster


@pytest.fixture
def db(cluster):
    """The `diegod db` commands. The test's apps and databases are removed afterwards."""
    databases = Databases(cluster)
    yield databases
    databases.remove_all()


@pytest.fixture(scope="module")
def earlier_db(cluster, tmp_path_factory):
    """The commands of a client of release 0.5, which installs that release's tools."""
    return _client_of(FORMAT_6_COMMIT, cluster, tmp_path_factory.mktemp("release"))


@pytest.fixture(scope="module")
def previous_db(cluster, tmp_path_factory):
    """The commands of a client of release 0.6, which carries out its operations itself."""
    return _client_of(FORMAT_7_COMMIT, cluster, tmp_path_factory.mktemp("release"))


def _client_of(commit, cluster, source):
    unpack_source(commit, source)
    terminal = cluster.dev.terminal.with_environ(PYTHONPATH=str(source))
    return Databases(replace(cluster, dev=replace(cluster.dev, terminal=terminal)))
