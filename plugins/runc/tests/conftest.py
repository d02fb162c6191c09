"""Fixtures for tests with real containers: a root file system, and a short run directory.

Each test has its own directories, which are swept when it finishes.
"""

import os
import shutil
import tempfile
from collections.abc import AsyncIterator, Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
import pytest_asyncio
from diegod.contracts.backend import ContainerSpec, Limits, Owner, PortSpec
from diegod.oci.rootfs import build_busybox
from diegod.testing.backend_bench import Bench
from tests.crun_host import host_for_crun

from diegod_runc.backend import RuncBackend

MakeBackend = Callable[..., RuncBackend]

_WITH_BOTH_RUNTIMES = (
    "test_conformance.py",
    "test_options.py",
    "test_recovery.py",
    "test_userns.py",
)

MISSING = [
    program for program in ("runc", "conmon", "nft", "busybox") if shutil.which(program) is None
]


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Skip the tests marked `root` if root privileges or a required program is missing."""
    why = "needs root" if os.geteuid() != 0 else f"needs {', '.join(MISSING)}" if MISSING else ""
    here = Path(__file__).parent  # pytest also passes the tests of other directories to this hook
    for item in items:
        if why and item.get_closest_marker("root") and item.path.is_relative_to(here):
            item.add_marker(pytest.mark.skip(reason=why))


@pytest.fixture(scope="session")
def busybox(tmp_path_factory: pytest.TempPathFactory) -> Path:
    directory = tmp_path_factory.mktemp("rootfs") / "busybox"
    build_busybox(directory)
    return directory


@pytest.fixture
def run_dir() -> Iterator[Path]:
    """A directory for container sockets, whose paths are limited to 107 bytes."""
    directory = Path(tempfile.mkdtemp(prefix="diegod-", dir="/run"))
    yield directory
    shutil.rmtree(directory)


@pytest_asyncio.fixture
async def bench(tmp_path: Path, make_backend: MakeBackend) -> AsyncIterator[Bench]:
    """A bench for containers, which restores the host when the test finishes."""
    new_bench = Bench(make_backend, tmp_path / "containers", "preloaded:busybox", 20)
    try:
        yield new_bench
    finally:
        await new_bench.end()


@pytest.fixture
def crun() -> Iterator[str]:
    if shutil.which("crun") is None:
        pytest.skip("needs crun")
    with host_for_crun():
        yield "crun"


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    if "runtime" in metafunc.fixturenames and metafunc.definition.path.name in _WITH_BOTH_RUNTIMES:
        runtimes = ["runc", pytest.param("crun", marks=pytest.mark.crun)]
        metafunc.parametrize("runtime", runtimes, indirect=True)


@pytest.fixture
def runtime(request: pytest.FixtureRequest) -> str:
    """The OCI runtime of `make_backend`."""
    return request.getfixturevalue("crun") if getattr(request, "param", "") == "crun" else "runc"


@pytest.fixture
def make_backend(tmp_path: Path, busybox: Path, run_dir: Path, runtime: str) -> MakeBackend:
    """A backend factory that uses one state directory per owner, and accepts extra settings."""

    def make(owner: Owner, **more: object) -> RuncBackend:
        settings = {"preloaded": {"busybox": str(busybox)}, "run_dir": str(run_dir), **more}
        settings.setdefault("spare_networks", 1)  # most tests create one container
        settings.setdefault("runtime", runtime)
        name = owner.host.backend_name if owner.host else ""
        return RuncBackend(owner, tmp_path / "state" / owner.cell_id / name, settings)

    return make


@pytest.fixture
def a_spec() -> Callable[..., ContainerSpec]:
    """A factory of valid container specs. Keyword arguments override single fields."""
    return _a_spec


def _a_spec(directory: Path, *argv: str, **changes: Any) -> ContainerSpec:
    fields: dict[str, Any] = {
        "handle": "l-web-0",
        "owner": Owner("test", "cell-1"),
        "directory": directory,
        "rootfs": "preloaded:busybox",
        "argv": argv or ("httpd", "-f", "-p", "8080", "-h", "/www"),
        "env": {"INDEX": "0"},
        "working_dir": "",
        "user": "",
        "hostname": "web-0",
        "limits": Limits(memory_mb=64, cpu_weight=50, max_pids=32, disk_mb=64),
        "ports": (PortSpec("web", 8080, 61001),),
        "labels": {"kind": "lrp", "guid": "web", "index": "0"},
    }
    return ContainerSpec(**{**fields, **changes})
