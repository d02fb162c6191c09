"""Fixtures for the backup tests, which use the first restic in PATH."""

import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from diegod.oci.host_programs import make_restic_rootfs, restic_rootfs_path
from tests.backups.restic_files import create_repository
from tests.backups.site import PASSWORD, Site


@pytest.fixture(scope="session")
def restic_root(tmp_path_factory: pytest.TempPathFactory) -> Path:
    if shutil.which("restic") is None:
        pytest.skip("needs restic")
    root = restic_rootfs_path(tmp_path_factory.mktemp("restic"))
    assert root is not None
    make_restic_rootfs({"restic": root})
    for name in ("volume", "repository", "tmp", "proc", "dev"):
        (root / name).mkdir(exist_ok=True)
    return root


@pytest.fixture(scope="session")
def empty_repository(restic_root: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    path = tmp_path_factory.mktemp("repository")
    create_repository(path, PASSWORD)
    return path


@pytest.fixture
def empty_site(tmp_path: Path, restic_root: Path, empty_repository: Path) -> Iterator[Site]:
    """A site whose host directory has no repository."""
    site = Site(tmp_path, restic_root, empty_repository)
    site.folder.mkdir()
    yield site
    site.close()


@pytest.fixture
def site(empty_site: Site) -> Site:
    """A site with an empty repository for the domain `shop`."""
    empty_site.add_repository(empty_site.repository())
    return empty_site
