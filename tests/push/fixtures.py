"""One cluster for the suites push and databases, so that each image is built and unpacked once."""

import pytest

from tests.push.cluster import minimal_push_cluster


@pytest.fixture(scope="module")
def shared_cluster(push_clusters, tmp_path_factory):
    return push_clusters.get("push", lambda: minimal_push_cluster(tmp_path_factory.mktemp("push")))


@pytest.fixture(autouse=True)
def usual_sources(request):
    """The tests of CI and of the suite cgroup2 add only what they use."""
    markers = {each.name for each in request.node.iter_markers()}
    if "shared_cluster" in request.fixturenames and not markers & {"ci", "cgroup2"}:
        request.getfixturevalue("shared_cluster").add_usual_sources()
