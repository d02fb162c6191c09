"""Machines as a provider delivers them, and a mirror of apt's and pip's packages on the switch.

Their images have no package lists, no Python and none of diegod's programs.
"""

import fcntl
import hashlib
import re
import shutil
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from tempfile import TemporaryDirectory

from packaging.markers import Marker

from tests.needs import run_tool
from tests.packages.machines.host import SystemdHost
from tests.packages.machines.site import GATEWAY, SystemdSite
from tests.repo import tree
from tools.packages.pins import BUILD, RUNTIME, WITHOUT_WHEEL, pins

DEBIAN_12, DEBIAN_13 = "bookworm", "trixie"
_PYTHON = {DEBIAN_12: "3.11", DEBIAN_13: "3.13"}
_CACHE = tree.ROOT / ".cache/bare-machines"
_PORT = 8000


def boot_rented(site: SystemdSite, name: str, number: int, release: str, **options) -> SystemdHost:
    """Boot a new machine whose apt and pip use the mirror. Run `package_mirror` too.

    The options are those of `site.boot`.
    """
    run_tool("machines.sh", release)
    usual, site.layers = site.layers, [(_CACHE / release / "root").resolve()]
    try:
        host = site.boot(name, number, **options)
    finally:
        site.layers = usual
    use_mirror(host, release)
    host.run("! command -v python3 && ! command -v runc && ! ls /var/lib/apt/lists/*Packages*")
    return host


def use_mirror(host: SystemdHost, release: str) -> None:
    """Point apt and pip at the mirror. Run `package_mirror` too."""
    _fill_mirror(release)
    url = f"http://{GATEWAY}:{_PORT}/{release}/mirror"
    host.run("cat > /etc/apt/sources.list", input=f"deb [trusted=yes] {url}/apt ./\n")
    pip = f"[global]\nno-index = true\nfind-links = {url}/pip/\ntrusted-host = {GATEWAY}\n"
    host.run("cat > /etc/pip.conf", input=pip)


def install_packages(host: SystemdHost, release: str, *packages: str) -> None:
    """Install Debian packages that the mirror lacks. apt's lists and sources do not change."""
    directory = _repository_for(host, release, "install", *packages)
    shutil.copytree(directory, host.path("/var/tmp/added"))
    install = "DEBIAN_FRONTEND=noninteractive apt-get install -qy --no-install-recommends"
    host.run(f"{install} /var/tmp/added/*.deb; rm -r /var/tmp/added")


def use_rust_tools(host: SystemdHost) -> None:
    """Replace sudo with sudo-rs, and coreutils with uutils, as Ubuntu 26.04 does. For Debian 13."""
    # Cloud images have tzdata. Its own script fails with the `date` of Debian 13's uutils.
    install_packages(host, DEBIAN_13, "tzdata", "sudo-rs", "rust-coreutils")
    host.run("cp /usr/bin/env /usr/local/bin")  # `host.run` needs it
    host.run("ln -sf /usr/lib/cargo/bin/coreutils/* /usr/lib/cargo/bin/sudo /usr/bin")
    assert "sudo-rs" in host.run("sudo --version 2>&1").stdout
    assert "GNU" not in host.run("mv --version").stdout


def offer_debian_13(host: SystemdHost) -> None:
    """Add the packages of a release upgrade. apt uses them once its sources name that release."""
    _fill_mirror(DEBIAN_13)
    name = _repository_for(host, DEBIAN_13, "full-upgrade").name
    source = f"deb [trusted=yes] http://{GATEWAY}:{_PORT}/{DEBIAN_12}/{name} ./\n"
    host.run("cat >> /etc/apt/sources.list", input=source)
    host.run(f"sed -i s/{DEBIAN_12}/{DEBIAN_13}/ /etc/pip.conf")


def _repository_for(host: SystemdHost, release: str, *command: str) -> Path:
    """Return a directory with the packages that an apt command needs on this machine."""
    recipe = _digest(command, host.run("dpkg-query --show '--showformat=${Package} '").stdout)
    target = _CACHE / release / f"{command[-1]}-{recipe[:8]}"
    status = host.path("/var/lib/dpkg/status")
    _fill_once(target, recipe, partial(_download_debs, release, status, command, target))
    return target


class _Files(SimpleHTTPRequestHandler):
    def log_message(self, *_):
        """Requests are not logged."""


@contextmanager
def package_mirror(site: SystemdSite) -> Iterator[None]:
    with site.switch.entered():
        server = ThreadingHTTPServer((GATEWAY, _PORT), partial(_Files, directory=_CACHE))
    with server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield
        finally:
            server.shutdown()


def _fill_mirror(release: str) -> None:
    run_tool("machines.sh", release)
    control = (tree.ROOT / "packaging/deb/control").read_text().replace("@PYTHON@", "python3-venv")
    listed = ", ".join(re.findall(r"^(?:Depends|Recommends): (.*)$", control, re.MULTILINE))
    packages = [each.split()[0] for each in listed.split(", ")]
    mirror = _CACHE / release / "mirror"
    status = _CACHE / release / "root/var/lib/dpkg/status"

    def download() -> None:
        _download_debs(release, status, ("install", *packages), mirror / "apt")
        _download_wheels(_PYTHON[release], mirror / "pip")

    _fill_once(mirror, _digest(packages, pins(BUILD | RUNTIME)), download)


def _digest(*parts: object) -> str:
    return hashlib.sha256("".join(map(str, parts)).encode()).hexdigest()


def _fill_once(directory: Path, recipe: str, fill: Callable[[], None]) -> None:
    directory.parent.mkdir(parents=True, exist_ok=True)
    with directory.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (directory / recipe).exists():
            shutil.rmtree(directory, ignore_errors=True)
            fill()
            (directory / recipe).touch()


def _download_debs(release: str, status: Path, command: tuple[str, ...], target: Path) -> None:
    """Download the packages that dpkg's `status` lacks, using the host's apt.

    The index has the original entries.
    """
    sources = _output("apt-get", "indextargets", "--format", "$(REPO_URI)", "Label: Debian")
    source = sources.split()[0]
    (target / "partial").mkdir(parents=True)
    with TemporaryDirectory() as scratch:
        Path(scratch, "lists/partial").mkdir(parents=True)
        Path(scratch, "sources.list").write_text(f"deb {source} {release} main\n")
        options = {
            "Dir::State::status": shutil.copy(status, scratch),
            "Dir::State::lists": f"{scratch}/lists",
            "Dir::Etc::SourceList": f"{scratch}/sources.list",
            "Dir::Etc::SourceParts": "-",
            "Dir::Cache": scratch,
            "Dir::Cache::Archives": target,
            "APT::Sandbox::User": "root",
            "Debug::NoLocking": "true",
        }
        apt = ["apt-get", "-qq", *(f"-o{name}={value}" for name, value in options.items())]
        _output(*apt, "update")
        _output(*apt, "--download-only", "--no-install-recommends", *command)
    entries = []
    for number, downloaded in enumerate(sorted(target.glob("*.deb"))):
        file = downloaded.rename(target / f"{number}.deb")  # names with an epoch have a "%"
        content = file.read_bytes()
        entries.append(
            f"{_output('dpkg-deb', '--field', str(file))}Filename: ./{file.name}\n"
            f"Size: {len(content)}\nSHA256: {hashlib.sha256(content).hexdigest()}\n"
        )
    (target / "Packages").write_text("\n".join(entries))


def _download_wheels(python: str, target: Path) -> None:
    """Download the machine's wheels. pip alone would evaluate the markers for its own Python."""
    environment = {"python_version": python, "python_full_version": f"{python}.0"}

    def download(names: frozenset[str], *options: str) -> None:
        entries = re.findall(r"^(\S+)(?: ; (.*))? \\$", pins(names), re.MULTILINE)
        wanted = [
            pin for pin, marker in entries if not marker or Marker(marker).evaluate(environment)
        ]
        pip = [sys.executable, "-m", "pip", "download", "-q", "--no-deps", "--dest", str(target)]
        _output(*pip, *options, *wanted)

    download((BUILD | RUNTIME) - WITHOUT_WHEEL, "--only-binary=:all:", "--python-version", python)
    download(WITHOUT_WHEEL, "--no-build-isolation", "--use-pep517")


def _output(*command: str) -> str:
    done = subprocess.run(command, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout
