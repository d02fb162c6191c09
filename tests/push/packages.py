"""Fills the local package index, with the host's pip, npm and apt."""

import base64
import hashlib
import json
import subprocess
import sys
import tarfile
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.images.packing import run
from tests.push.cache import CACHE, run_once

PACKAGES = CACHE / "index"


def add_django() -> None:
    add_pypi(
        "django==5.2.*", "psycopg[binary]", "dj-database-url", "whitenoise", "gunicorn", "pymysql"
    )


def fill_index() -> None:
    """Add the frameworks and package managers that many tests use."""
    add_django()
    add_pypi("flask", "fastapi", "uvicorn", "six", "iniconfig", "hatchling", "editables")
    add_pypi("uv<1", "uv-build<1", "poetry<3", "setuptools")
    add_pypi("flask", "gunicorn", python="3.12")
    add_npm("express@5", "ms@2", "typescript@5", "express-generator@4", "create-vite@8")
    add_npm("pnpm@10", "yarn@1")
    add_npm("@yarnpkg/cli-dist@4")


def add_debs(*names: str) -> None:
    run_once(_download_debs, *(names or ("jq", "libjq1", "libonig5", "unzip")))


def add_pypi(*requirements: str, python: str = "3.13") -> None:
    """Add the wheels of these requirements and of their dependencies."""
    run_once(_download_wheels, python, *requirements)


def add_npm(*specs: str) -> None:
    """Add these packages and their dependencies."""
    run_once(_download_npm_packages, *specs)


def add_npm_project(directory: Path) -> None:
    package = json.loads((directory / "package.json").read_text())
    ranges = {**package.get("dependencies", {}), **package.get("devDependencies", {})}
    add_npm(*(f"{name}@{versions}" for name, versions in ranges.items()))


def _download_wheels(python: str, *requirements: str) -> None:
    options = ("--only-binary=:all:", "--python-version", python, "--dest", str(PACKAGES / "pypi"))
    run(sys.executable, "-m", "pip", "download", *options, *requirements)


def _download_npm_packages(*specs: str) -> None:
    with TemporaryDirectory(dir=CACHE) as scratch:
        options = ("--prefix", scratch, "--cache", f"{scratch}/cache", "--ignore-scripts")
        run("npm", "install", *options, "--no-audit", *specs)
        publish_npm_cache(Path(scratch, "cache"))


def publish_npm_cache(cache: Path) -> None:
    """Add the package archives in a cache directory of npm."""
    for file in cache.glob("_cacache/content-v2/*/*/*/*"):
        if not tarfile.is_tarfile(file):
            continue
        with tarfile.open(file) as archive:
            member = next(each for each in archive if each.name.split("/")[1:] == ["package.json"])
            manifest = json.load(archive.extractfile(member))
        content, name, version = file.read_bytes(), manifest["name"], manifest["version"]
        path = f"{name}/-/{name.rpartition('/')[2]}-{version}.tgz"
        manifest["dist"] = {
            "tarball": path,
            "shasum": hashlib.sha1(content, usedforsecurity=False).hexdigest(),
            "integrity": "sha512-" + base64.b64encode(hashlib.sha512(content).digest()).decode(),
        }
        (PACKAGES / "npm" / path).parent.mkdir(parents=True, exist_ok=True)
        (PACKAGES / "npm" / path).write_bytes(content)
        (PACKAGES / "npm" / name / f"{version}.json").write_text(json.dumps(manifest))


def _download_debs(*names: str) -> None:
    directory = PACKAGES / "apt"
    directory.mkdir(parents=True, exist_ok=True)
    options = ("-qq", "-o", "APT::Sandbox::User=root", "-o", "Dir::State::status=/dev/null")
    subprocess.run(["apt-get", "download", *options, *names], cwd=directory, check=True)
    write_apt_index(directory)


def write_apt_index(directory: Path) -> None:
    entries = (
        f"{run('dpkg-deb', '--field', str(file))}Filename: ./{file.name}\n"
        f"Size: {file.stat().st_size}\nSHA256: {hashlib.sha256(file.read_bytes()).hexdigest()}\n"
        for file in sorted(directory.glob("*.deb"))
    )
    (directory / "Packages").write_text("\n".join(entries))
