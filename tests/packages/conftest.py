"""The package, and machines that have it installed.

`DIEGOD_TEST_PACKAGE=FILE` uses a package that is already built. With `DIEGOD_TEST_WORK_TREE=1`, the
machines run the work tree's code and units instead of that package's.
"""

import fcntl
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import mkdtemp

import pytest

from tests.packages.machines.installed import layers_under_test, package_under_test
from tests.packages.machines.site import SystemdSite, new_site


@pytest.fixture(scope="session")
def shared_directory(tmp_path_factory, worker_id) -> Path:
    own = tmp_path_factory.getbasetemp()
    return own if worker_id == "master" else own.parent


@pytest.fixture(scope="session")
def package(shared_directory) -> Path:
    """The Debian package. The first worker builds it for all workers."""
    with _locked(shared_directory / "package.lock"):
        if not any(shared_directory.glob("*.deb")):
            shutil.copy(package_under_test(), shared_directory)
    return next(shared_directory.glob("*.deb"))


@pytest.fixture(scope="session")
def layers(package, shared_directory) -> list[Path]:
    """The installed package. The first worker installs it for all workers."""
    record = shared_directory / "layers"
    with _locked(shared_directory / "layers.lock"):
        if not record.exists():
            installed = layers_under_test(package, Path(mkdtemp(dir=shared_directory)))
            record.write_text("\n".join(map(str, installed)))
    return [Path(line) for line in record.read_text().splitlines()]


@contextmanager
def _locked(file: Path) -> Iterator[None]:
    with file.open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


@pytest.fixture
def site(layers, tmp_path) -> Iterator[SystemdSite]:
    with new_site(tmp_path / "site", layers) as created:
        yield created


@pytest.fixture(scope="module")
def module_site(layers, tmp_path_factory) -> Iterator[SystemdSite]:
    """A site that the tests of one file share."""
    with new_site(tmp_path_factory.mktemp("site"), layers) as created:
        yield created


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item):
    """Add the journals of the machines to the report of a failed test."""
    report = yield
    sites = {each for each in (item.funcargs or {}).values() if isinstance(each, SystemdSite)}
    if report.failed:
        for host in (host for each in sites for host in each.hosts.values() if host.is_on):
            report.sections.append((f"journal of {host.name}", host.journal()))
    return report
