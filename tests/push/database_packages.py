"""A Debian 13 base image, and an apt index for the database engines and the Git runner."""

import shutil
from pathlib import Path
from tempfile import TemporaryDirectory

from diegod.builders.git_image import RUNNER_PACKAGES
from diegod.engines.registry import installed_engines
from tests.push.cache import CACHE, run_once
from tests.push.image_parts import INDEX_URL, bootstrap
from tests.push.packages import PACKAGES, write_apt_index

BASE_IMAGE = "debian:13-slim"
RELEASE = "trixie"
_POSTGIS_INDEX = f"{RELEASE}-postgis"


def debian_13() -> Path:
    """Return the image's files. Its apt uses the directory `RELEASE` of the package index."""
    packages = {name for engine in installed_engines() for name in engine.for_members().packages}
    packages.add("redis-server")  # for the template of `plugin new`
    run_once(_download, *sorted({*packages, *RUNNER_PACKAGES}), "libfaketime")
    return CACHE / RELEASE


def postgis_source() -> str:
    """Return an apt source with PostGIS. It is large, so only the tests that use it download it."""
    run_once(_download_postgis, "postgresql-17-postgis-3", "postgresql-17-postgis-3-scripts")
    return f"deb [trusted=yes] {INDEX_URL}/{_POSTGIS_INDEX} ./\n"


def _download(*packages: str) -> None:
    _fill_index(PACKAGES / RELEASE, CACHE / RELEASE, packages)


def _download_postgis(*packages: str) -> None:
    with TemporaryDirectory(dir=CACHE) as scratch:
        _fill_index(PACKAGES / _POSTGIS_INDEX, Path(scratch, "root"), packages)


def _fill_index(index: Path, root: Path, packages: tuple[str, ...]) -> None:
    shutil.rmtree(index, ignore_errors=True)
    (index / "partial").mkdir(parents=True)
    download = (
        "APT_CONFIG=$MMDEBSTRAP_APT_CONFIG apt-get install --yes --download-only "
        f"-o APT::Sandbox::User=root -o Dir::Cache::archives='{index}' {' '.join(packages)}"
    )
    bootstrap(root, RELEASE, RELEASE, f"--customize-hook={download}")
    write_apt_index(index)
