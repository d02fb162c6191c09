"""Each example plugin in docs/plugins.md loads and behaves as documented."""

import asyncio
import re
from pathlib import Path
from types import ModuleType

import numpy as np
import pytest

from diegod.contracts.backend import ContainerSpec, Limits, Owner, RootfsNotFound
from diegod.contracts.check import Target, Unhealthy
from diegod.contracts.strategy import CellColumns, Work
from diegod.contracts.volume import VolumeDriver
from diegod.plugins import Plugins, PluginState, load_plugins
from diegod.plugins.registry import KINDS
from diegod.plugins.scaffold import plugin_files
from diegod.testing.suite_builder import BuilderSuite
from diegod.testing.suite_route_emitter import EmitterFactory, RouteEmitterSuite
from diegod.testing.suite_volume_driver import DriverFactory, VolumeDriverSuite
from diegod.v1.definition_pb2 import Check, PluginCheck
from tests.repo import tree

_EXAMPLE = re.compile(
    r"^<!-- example: ([\w-]+) -->\n```python\n(.*?)^```", re.DOTALL | re.MULTILINE
)
WORK = Work("task", "t", 0, 64, 0, 1, "preloaded:busybox")


def examples() -> dict[str, str]:
    page = (tree.ROOT / "docs/plugins.md").read_text(encoding="utf-8")
    return dict(_EXAMPLE.findall(page))


def installed(name: str) -> Plugins:
    """Load only this example, as if its package were installed."""
    module = ModuleType(f"example_{name}")
    exec(compile(examples()[name], f"docs/plugins.md: {name}", "exec"), vars(module))
    plugins = load_plugins([module], load_entry_points=False)
    assert [(each.kind, each.state) for each in plugins.entries] == [(name, PluginState.READY)]
    return plugins


def cells(**columns: list[int]) -> CellColumns:
    names = (
        *("memory_mb_total", "disk_mb_total", "containers_total", "memory_mb_free"),
        *("disk_mb_free", "containers_free", "starting", "tasks", "same_process"),
        *("same_process_in_zone", "index_in_zone"),
    )
    given = {name: np.array(columns.get(name, [0, 0])) for name in names}
    return CellColumns(cell_ids=["a", "b"], zones=["z", "z"], **given)


def test_each_kind_of_plugin_has_an_example() -> None:
    """The example of a database engine is its template, which tests/databases runs."""
    assert sorted([*examples(), "database-engine"]) == sorted(KINDS.values())


@pytest.mark.parametrize(
    ("says", "found"),
    [(b"220 ready\r\n", None), (b"", Unhealthy("port 25 sent no banner"))],
)
async def test_the_example_check_verifies_a_banner(says: bytes, found: Unhealthy | None) -> None:
    async def greet(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(says)
        writer.close()

    server = await asyncio.start_server(greet, "127.0.0.1", 0)
    port = server.sockets[0].getsockname()[1]
    check = Check(plugin_check=PluginCheck(name="banner", settings={"port": "25"}))
    probe = installed("check").health_check(check).probe
    assert await probe(Target("127.0.0.1", {25: port}, run=pytest.fail), 5.0) == found
    server.close()


def test_the_example_strategy_prefers_the_cell_with_most_free_memory() -> None:
    scores = (
        installed("strategy")
        .strategies["roomy"]
        .factory()
        .score(cells(memory_mb_free=[100, 900]), WORK)
    )
    assert scores.argmin() == 1


def test_the_example_filter_excludes_a_busy_cell() -> None:
    admits = installed("filter").filters["calm"].factory().admits(cells(starting=[10, 9]), WORK)
    assert admits.tolist() == [False, True]


async def test_the_example_backend_rejects_an_unvetted_rootfs(tmp_path: Path) -> None:
    owner = Owner("cluster", "cell")
    settings = {"vetted": ["preloaded:busybox"], "run_dir": str(tmp_path / "run")}
    backend = installed("backend").backends["vetted"].factory(owner, tmp_path, settings)
    limits = Limits(memory_mb=16, cpu_weight=50, max_pids=10, disk_mb=1)
    spec = ContainerSpec("h", owner, tmp_path, "dir:/", ["true"], {}, "", "", "h", limits)
    with pytest.raises(RootfsNotFound, match="dir:/ is not vetted on this cell"):
        await backend.prepare(spec)


def test_the_volume_driver_template_equals_the_documented_example() -> None:
    made = plugin_files("volume-driver", "image_file")["diegod_image_file/__init__.py"]
    assert made == examples()["volume-driver"]


def test_the_route_emitter_template_equals_the_documented_example() -> None:
    made = plugin_files("route-emitter", "traefik")["diegod_traefik/__init__.py"]
    assert made == examples()["route-emitter"]


def test_the_builder_template_equals_the_documented_example() -> None:
    assert plugin_files("builder", "go")["diegod_go/__init__.py"] == examples()["builder"]


class TestBuilder(BuilderSuite):
    @pytest.fixture(autouse=True)
    def _documented(self) -> None:
        self.builder = installed("builder").builders["go"].factory()
        self.example = self.builder.example


class TestRouteEmitter(RouteEmitterSuite):
    @pytest.fixture
    def emitter_factory(self, tmp_path: Path) -> EmitterFactory:
        record = installed("route-emitter").route_emitters["traefik"]
        return lambda: record.factory(tmp_path, {})


@pytest.mark.root
class TestVolumeDriver(VolumeDriverSuite):
    """The example driver mounts file systems, as real drivers do."""

    @pytest.fixture
    def driver_factory(self, tmp_path: Path) -> DriverFactory:
        def make(cell: str) -> VolumeDriver:
            (tmp_path / cell).mkdir(exist_ok=True)
            return (
                installed("volume-driver").volume_drivers["image_file"].factory(tmp_path / cell, {})
            )

        return make
