"""Adds the dependencies of the apps in `sources/` to the local index, with each language's tools.

RubyGems and Packagist are not used: the libraries of Ruby and PHP come from Debian's packages.
"""

import hashlib
import json
import re
import shutil
import subprocess
from collections.abc import Callable
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.images.packing import run
from tests.push.cache import CACHE, run_once
from tests.push.image_parts import INDEX_URL, conda_prefix
from tests.push.language_images import (
    debian_libraries,
    go_directory,
    java_home,
    maven_home,
    rust_prefix,
)
from tests.push.packages import PACKAGES, add_debs

_SOURCES = Path(__file__).with_name("sources")
_MAVEN_VERSION = "3.9.16"
#: A JDK does not use the host's certificates by default.
_HOST_TRUST_STORE = Path("/etc/ssl/certs/java/cacerts")


def locked_source(name: str) -> Path:
    """Return a copy of an app with its lock file or wrapper. The index has its dependencies."""
    files = sorted(path for path in (_SOURCES / name).rglob("*") if path.is_file())
    digest = hashlib.sha256(b"".join(path.read_bytes() for path in files)).hexdigest()
    run_once(_lock, name, digest)
    return CACHE / "sources" / name


def add_gems() -> None:
    run_once(_pack_gems)


def add_pecl_extensions() -> None:
    add_debs("libonig-dev", "php8.2-igbinary", "php8.2-redis", "liblzf1")
    run_once(_publish_extensions, "igbinary", "redis")


def _publish_extensions(*names: str) -> None:
    """Publish Debian's build of each extension, and list later releases that have no archive."""
    for name in names:
        (package,) = (PACKAGES / "apt").glob(f"php8.2-{name}_*.deb")
        version = re.findall(r"_([\d.]+)", package.name)[0]
        with TemporaryDirectory(dir=CACHE) as scratch:
            run("dpkg-deb", "--extract", str(package), scratch)
            (modules,) = Path(scratch).glob("usr/lib/php/2*")
            modules.rename(f"{scratch}/{name}-{version}")
            (PACKAGES / "pecl/get").mkdir(parents=True, exist_ok=True)
            file = str(PACKAGES / f"pecl/get/{name}-{version}.tgz")
            run("tar", "-C", scratch, "-czf", file, f"{name}-{version}")
        releases = {"90.0.0": "stable", f"{version}0": "beta", version: "stable", "1.0": "stable"}
        listing = PACKAGES / f"pecl/rest/r/{name}/allreleases.xml"
        listing.parent.mkdir(parents=True, exist_ok=True)
        listing.write_text("\n".join(f"<r><v>{k}</v><s>{v}</s></r>" for k, v in releases.items()))


def _lock(name: str, digest: str) -> None:
    directory = CACHE / "sources" / name
    shutil.rmtree(directory, ignore_errors=True)
    shutil.copytree(_SOURCES / name, directory)
    with TemporaryDirectory(dir=CACHE) as scratch:
        _LOCKERS[name](directory, Path(scratch))


def _run_in(directory: Path, *command: str | Path) -> None:
    """Run a command in a directory. The command can start with variable assignments."""
    done = subprocess.run(
        ["env", *command], cwd=directory, capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr


def _lock_go(directory: Path, scratch: Path) -> None:
    """Lock the Go dependencies. Go's download cache has the layout of a module proxy."""
    variables = (f"GOMODCACHE={scratch}", f"GOCACHE={scratch}/build", "GOFLAGS=-modcacherw")
    go = go_directory().parent / "bin/go"
    for arguments in (("mod", "tidy"), ("mod", "download")):
        _run_in(directory, *variables, f"GOROOT={go_directory()}", go, *arguments)
    shutil.copytree(scratch / "cache/download", PACKAGES / "go", dirs_exist_ok=True)


def _lock_cargo(directory: Path, scratch: Path) -> None:
    """Lock the Cargo dependencies.

    Cargo caches the index as NUL-separated fields, of which every other one is a JSON line.
    """
    tools = rust_prefix() / "bin"
    _run_in(directory, f"CARGO_HOME={scratch}", f"RUSTC={tools}/rustc", tools / "cargo", "fetch")
    (cached,) = scratch.glob("registry/index/*/.cache")
    for file in (path for path in cached.rglob("*") if path.is_file()):
        lines = [part for part in file.read_bytes().split(b"\0") if part.startswith(b"{")]
        target = PACKAGES / "crates" / file.relative_to(cached)
        target.parent.mkdir(parents=True, exist_ok=True)
        target.write_bytes(b"\n".join(lines))
    shutil.copytree(
        *scratch.glob("registry/cache/*"), PACKAGES / "crates/files", dirs_exist_ok=True
    )
    settings = {"dl": f"{INDEX_URL}/crates/files/{{crate}}-{{version}}.crate"}
    (PACKAGES / "crates/config.json").write_text(json.dumps(settings))


def _maven(directory: Path, *arguments: str) -> None:
    """Run Maven with the index as its local repository, which has the layout of a remote one."""
    trust = f"-Djavax.net.ssl.trustStore={_HOST_TRUST_STORE}" if _HOST_TRUST_STORE.exists() else ""
    variables = (f"JAVA_HOME={java_home()}", f"MAVEN_OPTS={trust}")
    options = ("--batch-mode", "--quiet", f"-Dmaven.repo.local={PACKAGES}/maven")
    _run_in(directory, *variables, maven_home() / "bin/mvn", *options, *arguments)


def _download_artifact(scratch: Path, artifact: str, *options: str) -> None:
    _maven(scratch, "dependency:3.8.1:get", f"-Dartifact={artifact}", *options)


def _lock_maven(directory: Path, scratch: Path) -> None:
    _maven(
        directory, "wrapper:3.3.4:wrapper", f"-Dmaven={_MAVEN_VERSION}", "package", "-DskipTests"
    )
    shutil.move(directory / "target/shop-1.0.jar", directory.with_suffix(".jar"))
    shutil.rmtree(directory / "target")
    distribution = f"org.apache.maven:apache-maven:{_MAVEN_VERSION}:tar.gz:bin"
    _download_artifact(scratch, distribution, "-Dtransitive=false")


def _lock_gradle(directory: Path, scratch: Path) -> None:
    _download_artifact(scratch, "com.google.code.gson:gson:2.13.1")
    home = (conda_prefix("gradle=8") / "bin/gradle").resolve().parents[1]
    shutil.make_archive(str(PACKAGES / "gradle/gradle-8.11-bin"), "zip", home.parent, home.name)
    _run_in(
        directory,
        *(f"JAVA_HOME={java_home()}", f"GRADLE_USER_HOME={scratch}", home / "bin/gradle"),
        *("--no-daemon", "--offline", "wrapper", "--no-validate-url"),
        *("--gradle-distribution-url", f"{INDEX_URL}/gradle/gradle-8.11-bin.zip"),
    )


def _publish_laravel(directory: Path, scratch: Path) -> None:
    """Publish Laravel and its dependencies as one package, with Debian's autoloaders."""
    without_composer = shutil.ignore_patterns("Composer")
    shutil.copytree(debian_libraries() / "usr/share/php", scratch / "php", ignore=without_composer)
    shutil.make_archive(str(PACKAGES / "composer/laravel"), "zip", scratch, "php")
    package = {
        "name": "laravel/framework",
        "version": "8.83.26",
        "dist": {"type": "zip", "url": f"{INDEX_URL}/composer/laravel.zip"},
        "include-path": ["."],
        "autoload": {"files": ["Illuminate/autoload.php"]},
    }
    listing = {"packages": {package["name"]: {package["version"]: package}}}
    (PACKAGES / "composer/packages.json").write_text(json.dumps(listing))


def _pack_gems() -> None:
    libraries = debian_libraries()
    shutil.copy(Path(__file__).with_name("pack_gems.rb"), libraries)
    run("chroot", str(libraries), "env", "LANG=C.UTF-8", "TMPDIR=/tmp", "ruby", "/pack_gems.rb")
    shutil.copytree(libraries / "gems", PACKAGES / "gems", dirs_exist_ok=True)


_LOCKERS: dict[str, Callable[[Path, Path], None]] = {
    "gin": _lock_go,
    "pq": _lock_go,
    "axum": _lock_cargo,
    "spring": _lock_maven,
    "gradle": _lock_gradle,
    "laravel": _publish_laravel,
}
