"""A Debian 13 base image, and an apt index for the database engines and the Git runner."""

import shutil
from pathlib import Path

from diegod.builders.git_image import RUNNER_PACKAGES
from diegod.specs.databases.engines import ENGINES
from tests.push.cache import CACHE, run_once
from tests.push.image_parts import bootstrap
from tests.push.packages import PACKAGES, write_apt_index

BASE_IMAGE = "debian:13-slim"
RELEASE = "trixie"


def debian_13() -> Path:
    """Return the image's files. Its apt uses the directory `RELEASE` of the package index."""
    packages = {name for engine in ENGINES for name in engine.for_members().packages}
    run_once(_download, *sorted({*packages, *RUNNER_PACKAGES}), "libfaketime")
    return CACHE / RELEASE


def _download(*packages: str) -> None:
    index = PACKAGES / RELEASE
    shutil.rmtree(index, ignore_errors=True)
    (index / "partial").mkdir(parents=True)
    download = (
        "APT_CONFIG=$MMDEBSTRAP_APT_CONFIG apt-get install --yes --download-only "
        f"-o APT::Sandbox::User=root -o Dir::Cache::archives='{index}' {' '.join(packages)}"
    )
    bootstrap(CACHE / RELEASE, RELEASE, RELEASE, f"--customize-hook={download}")
    write_apt_index(index)
