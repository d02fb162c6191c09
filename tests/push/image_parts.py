"""The parts from which the test images are built: Debian roots and conda-forge packages."""

import shutil
from pathlib import Path

from tests.images.packing import run
from tests.push.cache import CACHE, run_once

INDEX_URL = "http://index.packages.internal:8080"
LAYOUT = CACHE / "images"
#: Its packages decide the versions of Ruby, Rails, PHP and Laravel in the tests.
_RELEASE = "bookworm"
_UNUSED = ("share/doc", "share/man", "share/locale", "share/info")


def debian_root(name: str, *packages: str) -> Path:
    """Return a minimal Debian system with these packages, whose apt uses the local index."""
    run_once(_bootstrap, name, *packages)
    return CACHE / name


def conda_prefix(*packages: str) -> Path:
    """Return a directory with these packages of conda-forge, without their dependencies."""
    name = packages[0].partition("=")[0]
    run_once(_create_prefix, name, *packages)
    return CACHE / "tools" / name


def install_from_conda_forge(prefix: Path, *arguments: str) -> None:
    run(
        *("micromamba", "create", "--quiet", "--yes", "--no-pyc", "--always-copy"),
        *("--root-prefix", str(CACHE / "mamba"), "--prefix", str(prefix)),
        *("--override-channels", "--channel", "conda-forge", *arguments),
    )
    for directory in (*_UNUSED, "conda-meta", "include", "share/terminfo"):
        shutil.rmtree(prefix / directory, ignore_errors=True)


def _create_prefix(name: str, *packages: str) -> None:
    shutil.rmtree(CACHE / "tools" / name, ignore_errors=True)
    install_from_conda_forge(CACHE / "tools" / name, "--no-deps", *packages)


def _bootstrap(name: str, *packages: str) -> None:
    included = ",".join(("netbase", "tzdata", *packages))
    bootstrap(CACHE / name, _RELEASE, "apt", f"--include={included}")


def bootstrap(root: Path, release: str, index_directory: str, *options: str) -> None:
    if shutil.which("mmdebstrap") is None:
        print(run("sh", str(Path(__file__).parents[2] / "tools/apt.sh"), "mmdebstrap"))
    shutil.rmtree(root, ignore_errors=True)
    mirror = run("apt-get", "indextargets", "--format", "$(REPO_URI)", "Label: Debian").split()[0]
    run(
        *("mmdebstrap", "--variant=apt", *options),
        *(f"--dpkgopt=path-exclude=/usr/{directory}/*" for directory in _UNUSED),
        *(release, str(root), mirror),
    )
    source = f"deb [trusted=yes] {INDEX_URL}/{index_directory} ./\n"
    (root / "etc/apt/sources.list").write_text(source)
    shutil.rmtree(root / "dev")
    (root / "dev").mkdir()
