"""Parsing and validation of image references."""

import pytest

from diegod.models.definitions import image_reference as images

_DIGEST = "sha256:" + "ab" * 32


@pytest.mark.parametrize(
    ("rootfs", "expanded"),
    [
        ("docker://nginx", "docker.io/library/nginx:latest"),
        ("docker://nginx:1.27", "docker.io/library/nginx:1.27"),
        ("docker://grafana/loki", "docker.io/grafana/loki:latest"),
        ("docker://docker.io/nginx", "docker.io/library/nginx:latest"),
        ("docker://localhost/nginx", "localhost/nginx:latest"),
        ("docker://localhost:5000/a/b:x", "localhost:5000/a/b:x"),
        ("docker://ghcr.io/org/app__x--y.z", "ghcr.io/org/app__x--y.z:latest"),
        ("docker://[::1]:5000/app", "[::1]:5000/app:latest"),
        (f"docker://nginx:1.27@{_DIGEST}", f"docker.io/library/nginx@{_DIGEST}"),
    ],
)
def test_image_name_is_expanded_as_in_docker(rootfs, expanded):
    assert str(images.registry_image(rootfs)) == expanded
    assert not list(images.problems("rootfs", rootfs))


@pytest.mark.parametrize(
    "rootfs",
    [
        "docker://",
        "docker:nginx",
        "docker://nginx:",
        "docker://nginx@sha256:12",
        "docker://a b",
        "docker://-x",
        "docker:///x",
        "docker://host.example:99999999/x",
        "docker://x/" + "y" * 300,
        "oci:relative",
        "oci-archive:/a/../b",
    ],
)
def test_invalid_reference_has_exactly_one_problem(rootfs):
    assert len(list(images.problems("rootfs", rootfs))) == 1


def test_uppercase_name_error_suggests_the_lowercase_name():
    (problem,) = images.problems("rootfs", "docker://MyApp")
    assert "myapp" in str(problem)


@pytest.mark.parametrize(
    ("flag", "rootfs"),
    [
        ("nginx", "docker://nginx"),
        ("docker:27-dind", "docker://docker:27-dind"),
        ("localhost:5000/web", "docker://localhost:5000/web"),
        ("docker://nginx", "docker://nginx"),
        ("preloaded:busybox", "preloaded:busybox"),
        ("dir:/srv/root", "dir:/srv/root"),
        ("oci:/srv/layout:web", "oci:/srv/layout:web"),
        ("docker-archive:/tmp/web.tar", "docker-archive:/tmp/web.tar"),
    ],
)
def test_image_flag_accepts_docker_names_and_rootfs_values(flag, rootfs):
    assert images.from_flag(flag) == rootfs


def test_pinned_reference_matches_its_original_name():
    stored = images.with_digest("docker://nginx:1.27", _DIGEST)
    assert stored == f"docker://nginx:1.27@{_DIGEST}"
    assert images.is_same_image(stored, "docker://nginx:1.27")
    assert images.is_same_image(stored, "docker://docker.io/library/nginx:1.27")
    assert not images.is_same_image(stored, "docker://nginx:1.28")
    assert not images.is_same_image(stored, "docker://nginx")
    assert not images.is_same_image(stored, f"docker://nginx:1.27@sha256:{'cd' * 32}")
    assert images.needs_resolving("docker://nginx")
    assert not images.needs_resolving(stored)
    assert not images.needs_resolving("preloaded:busybox")
