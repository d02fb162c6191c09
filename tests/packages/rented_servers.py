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
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from tempfile import TemporaryDirectory

from packaging.markers import Marker

from tests.needs import run_tool
from tests.packages.host import SystemdHost
from tests.packages.site import GATEWAY, SystemdSite
from tests.repo import tree
from tools.packages.pins import BUILD, RUNTIME, WITHOUT_WHEEL, pins

DEBIAN_12, DEBIAN_13 = "bookworm", "trixie"
_PYTHON = {DEBIAN_12: "3.11", DEBIAN_13: "3.13"}
_CACHE = tree.ROOT / ".cache/bare-machines"
_PORT = 8000


def boot_rented(site: SystemdSite, name: str, number: int, release: str) -> SystemdHost:
    """Boot a new machine whose apt and pip use the mirror. Run `package_mirror` too."""
    run_tool("machines.sh", release)
    _fill_mirror(release)
    usual, site.layers = site.layers, [(_CACHE / release / "root").resolve()]
    try:
        host = site.boot(name, number)
    finally:
        site.layers = usual
    url = f"http://{GATEWAY}:{_PORT}/{release}/mirror"
    host.run("cat > /etc/apt/sources.list", input=f"deb [trusted=yes] {url}/apt ./\n")
    pip = f"[global]\nno-index = true\nfind-links = {url}/pip/\ntrusted-host = {GATEWAY}\n"
    host.run("cat > /etc/pip.conf", input=pip)
    host.run("! command -v python3 && ! command -v runc && ! ls /var/lib/apt/lists/*Packages*")
    return host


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
    control = (tree.ROOT / "packaging/deb/control").read_text().replace("@PYTHON@", "python3-venv")
    listed = ", ".join(re.findall(r"^(?:Depends|Recommends): (.*)$", control, re.MULTILINE))
    packages = [each.split()[0] for each in listed.split(", ")]
    mirror = _CACHE / release / "mirror"
    recipe = hashlib.sha256(f"{packages}{pins(BUILD | RUNTIME)}".encode()).hexdigest()
    with Path(__file__).open() as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (mirror / recipe).exists():
            shutil.rmtree(mirror, ignore_errors=True)
            _download_debs(release, packages, mirror / "apt")
            _download_wheels(_PYTHON[release], mirror / "pip")
            (mirror / recipe).touch()


def _download_debs(release: str, packages: list[str], target: Path) -> None:
    """The host's apt downloads what the bare image lacks. The index has the original entries."""
    sources = _output("apt-get", "indextargets", "--format", "$(REPO_URI)", "Label: Debian")
    source = sources.split()[0]
    (target / "partial").mkdir(parents=True)
    with TemporaryDirectory() as scratch:
        Path(scratch, "lists/partial").mkdir(parents=True)
        Path(scratch, "sources.list").write_text(f"deb {source} {release} main\n")
        options = {
            "Dir::State::status": _CACHE / release / "root/var/lib/dpkg/status",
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
        _output(*apt, "install", "--download-only", "--no-install-recommends", *packages)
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
    """pip would evaluate the lock's markers for its own version of Python."""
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
