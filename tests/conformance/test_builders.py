"""The built-in builders pass the conformance suite."""

import pytest

from diegod.builders.builtin import diegod_builders
from diegod.testing.suite_builder import BuilderSuite


class TestBuiltIn(BuilderSuite):
    @pytest.fixture(autouse=True, params=list(diegod_builders()), ids=lambda plugin: plugin.name)
    def _select(self, request: pytest.FixtureRequest) -> None:
        self.builder = request.param.factory()
        self.example = self.builder.example
