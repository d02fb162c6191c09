"""Test classes for the installed plugin that `pytest --diegod-KIND=NAME` selects.

`pytest_plugin` collects one of these classes per run.
"""

from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pytest
import pytest_asyncio

from diegod.contracts.backend import ContainerBackend, Owner
from diegod.contracts.check import HealthCheck
from diegod.contracts.volume import VolumeDriver
from diegod.node.plugins import load_all_plugins
from diegod.testing import pytest_plugin
from diegod.testing.backend_suite import BackendFactory, BackendSuite
from diegod.testing.suite_builder import BuilderSuite
from diegod.testing.suite_check import CheckSuite
from diegod.testing.suite_concurrency import ConcurrencySuite, FullCellSuite
from diegod.testing.suite_database_engine import DatabaseEngineSuite
from diegod.testing.suite_input import InputSuite, TerminalSuite
from diegod.testing.suite_interactive_exec import ExecOverridesSuite, InteractiveExecSuite
from diegod.testing.suite_network import OwnSocketsSuite
from diegod.testing.suite_placement import FilterSuite, StrategySuite
from diegod.testing.suite_route_emitter import EmitterFactory, RouteEmitterSuite
from diegod.testing.suite_shared_cell import SharedCellSuite
from diegod.testing.suite_volume_driver import DriverFactory, VolumeDriverSuite
from diegod.v1.definition_pb2 import Check, PluginCheck


def _record(request: pytest.FixtureRequest) -> Any:
    kind, name = pytest_plugin.chosen(request.config) or ("", "")
    plugins = load_all_plugins()
    by_kind: dict[str, Any] = {
        "backend": plugins.backends,
        "check": plugins.checks,
        "strategy": plugins.strategies,
        "filter": plugins.filters,
        "volume-driver": plugins.volume_drivers,
        "route-emitter": plugins.route_emitters,
        "builder": plugins.builders,
    }
    return by_kind[kind][name]


class TestBackend(
    BackendSuite,
    InteractiveExecSuite,
    ExecOverridesSuite,
    InputSuite,
    TerminalSuite,
    ConcurrencySuite,
    FullCellSuite,
    OwnSocketsSuite,
    SharedCellSuite,
):
    """Runs all backend suites on the selected backend."""

    def server_argv(self, port: int) -> Sequence[str]:
        """Call httpd through `busybox`, because the host's busybox may have no link for it."""
        return ("busybox", "httpd", "-f", "-p", str(port))

    @pytest_asyncio.fixture
    async def backend_factory(
        self, request: pytest.FixtureRequest, tmp_path: Path
    ) -> BackendFactory:
        """Return a factory that creates the backend with the command line's settings."""
        record = _record(request)
        self.rootfs = request.config.getoption("--diegod-rootfs")
        given = pytest_plugin.settings(request.config)

        def make(owner: Owner) -> ContainerBackend:
            state_dir = tmp_path / owner.cell_id / (owner.host.backend_name if owner.host else "")
            backend: ContainerBackend = record.factory(owner, state_dir, given)
            return backend

        return make

    @pytest.fixture
    def named_factory(self, backend_factory: BackendFactory) -> BackendFactory:
        """Return the same factory, which has a state directory for each name."""
        return backend_factory


class TestCheck(CheckSuite):
    """Runs the check suite on the selected health check."""

    @pytest.fixture(autouse=True)
    def _chosen(self, request: pytest.FixtureRequest) -> None:
        self._record, self._config = _record(request), request.config

    def make(self, port: int) -> HealthCheck:
        """Create the check as `plugin_check` would. PORT in a setting is replaced with `port`."""
        name = (pytest_plugin.chosen(self._config) or ("", ""))[1]
        check = Check(plugin_check=PluginCheck(name=name))
        given = pytest_plugin.settings(self._config) or {"port": "PORT"}
        for key, value in given.items():
            check.plugin_check.settings[key] = str(value).replace("PORT", str(port))
        made: HealthCheck = self._record.factory(check)
        return made


class TestStrategy(StrategySuite):
    """Runs the strategy suite on the selected placement strategy."""

    @pytest.fixture(autouse=True)
    def _chosen(self, request: pytest.FixtureRequest) -> None:
        self.strategy = _record(request).factory()


class TestFilter(FilterSuite):
    """Runs the filter suite on the selected placement filter."""

    @pytest.fixture(autouse=True)
    def _chosen(self, request: pytest.FixtureRequest) -> None:
        self.placement_filter = _record(request).factory()


class TestVolumeDriver(VolumeDriverSuite):
    """Runs the volume driver suite on the selected driver."""

    @pytest.fixture
    def driver_factory(self, request: pytest.FixtureRequest, tmp_path: Path) -> DriverFactory:
        """Return a factory that creates the driver with the command line's settings."""
        record, given = _record(request), pytest_plugin.settings(request.config)

        def make(cell: str) -> VolumeDriver:
            (tmp_path / cell).mkdir(exist_ok=True)
            driver: VolumeDriver = record.factory(tmp_path / cell, given)
            return driver

        return make


class TestRouteEmitter(RouteEmitterSuite):
    """Runs the route emitter suite on the selected emitter."""

    @pytest.fixture
    def emitter_factory(self, request: pytest.FixtureRequest, tmp_path: Path) -> EmitterFactory:
        """Return a factory that creates the emitter with the command line's settings."""
        record, given = _record(request), pytest_plugin.settings(request.config)
        return lambda: record.factory(tmp_path, given)


class TestBuilder(BuilderSuite):
    """Runs the builder suite on the selected builder."""

    @pytest.fixture(autouse=True)
    def _chosen(self, request: pytest.FixtureRequest) -> None:
        """Use the directory in the setting `example`, or else the builder's own `example`."""
        self.builder = _record(request).factory()
        directory = pytest_plugin.settings(request.config).get("example")
        if directory is None:
            self.example = getattr(self.builder, "example", {})
            return
        root = Path(str(directory))
        files = (path for path in root.rglob("*") if path.is_file())
        self.example = {path.relative_to(root).as_posix(): path.read_bytes() for path in files}


class TestDatabaseEngine(DatabaseEngineSuite):
    """Runs the database engine suite on the selected engine."""

    @pytest.fixture(scope="class")
    @classmethod
    def engine_name(cls, request: pytest.FixtureRequest) -> str:
        """Return the name on the command line."""
        return (pytest_plugin.chosen(request.config) or ("", ""))[1]
