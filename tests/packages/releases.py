"""Packages of other versions, for the upgrade tests."""

import re
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path

from diegod import __version__
from tests.repo import tree

FORMAT_3_COMMIT = "350641a"
FORMAT_4_COMMIT = "77aff79"
FORMAT_5_COMMIT = "920c60d"
FORMAT_6_COMMIT = "eabdaa4"
FORMAT_7_COMMIT = "8311680"
PREVIOUS_RELEASE = FORMAT_7_COMMIT


def unpack_source(commit: str, directory: Path) -> None:
    archive = subprocess.run(["git", "archive", commit], cwd=tree.ROOT, capture_output=True)
    assert archive.returncode == 0, f"this test needs {commit}: run git fetch --unshallow"
    subprocess.run(["tar", "-x"], input=archive.stdout, cwd=directory, check=True)


def package_of(commit: str, directory: Path) -> Path:
    """Build a commit's package with its own tools and locked libraries, once."""
    cached = tree.ROOT / f".cache/releases/diegod-{commit}.deb"
    if not cached.exists():
        unpack_source(commit, directory)
        (directory / "tools/__init__.py").touch()  # or the checkout's tools would be imported
        _write_metadata(directory)
        subprocess.run([sys.executable, "-m", "tools.packages"], cwd=directory, check=True)
        cached.parent.mkdir(exist_ok=True)
        shutil.copy(next(directory.glob("dist/*.deb")), cached.with_suffix(".new"))
        cached.with_suffix(".new").rename(cached)
    return cached


def _write_metadata(source: Path) -> None:
    """Write the commit's own package metadata.

    Its build tools would otherwise read the dependencies of the installed diegod, which is the
    checkout's.
    """
    needed = tomllib.loads((source / "pyproject.toml").read_text())["project"]["dependencies"]
    lines = ["Name: diegod", "Version: 0", *(f"Requires-Dist: {each}" for each in needed)]
    (source / "diegod-0.dist-info").mkdir()
    (source / "diegod-0.dist-info/METADATA").write_text("\n".join(lines))


def with_version(package: Path, version: str, directory: Path) -> Path:
    """Return a copy of the package that has another version number."""
    root, copy = directory / "unpacked", directory / f"diegod_{version}.deb"
    subprocess.run(["dpkg-deb", "--raw-extract", package, root], check=True)
    control = root / "DEBIAN/control"
    control.write_text(re.sub(r"(?m)^Version: .*", f"Version: {version}", control.read_text()))
    (module,) = root.glob("opt/diegod/lib/*/site-packages/diegod/__init__.py")
    module.write_text(module.read_text().replace(__version__, version))
    shutil.rmtree(module.with_name("__pycache__"))
    subprocess.run(["dpkg-deb", "-Zzstd", "-z1", "--build", root, copy], check=True)
    shutil.rmtree(root)
    return copy
