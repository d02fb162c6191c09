"""Runs the route emitter suite on the built-in emitters."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from diegod.haproxy.proxy import PROGRAM
from diegod.router.file_emitter import FileEmitter
from diegod.router.haproxy_emitter import HaproxyEmitter
from diegod.router.prometheus_emitter import PrometheusEmitter
from diegod.testing.backend_bench import free_port
from diegod.testing.suite_route_emitter import EmitterFactory, RouteEmitterSuite
from diegod.world import background


class TestFile(RouteEmitterSuite):
    @pytest.fixture
    def emitter_factory(self, tmp_path: Path) -> EmitterFactory:
        settings = {"path": str(tmp_path / "routes.json"), "command": ["test", "-s", "{file}"]}
        return lambda: FileEmitter(tmp_path, settings)


class TestPrometheus(RouteEmitterSuite):
    @pytest.fixture
    def emitter_factory(self, tmp_path: Path) -> EmitterFactory:
        """Give each emitter its own port: unlike a killed router, an old one still listens."""
        return lambda: PrometheusEmitter(tmp_path, {"listen": f"127.0.0.1:{free_port()}"})


@pytest.mark.skipif(background.find_program(PROGRAM) is None, reason="needs haproxy")
class TestHaproxy(RouteEmitterSuite):
    @pytest.fixture
    def emitter_factory(self, tmp_path: Path) -> Iterator[EmitterFactory]:
        settings = {"address": "127.0.0.1", "http_port": free_port()}
        yield lambda: HaproxyEmitter(tmp_path / "haproxy", settings)
        background.end(PROGRAM, tmp_path / "haproxy/haproxy.cfg")
