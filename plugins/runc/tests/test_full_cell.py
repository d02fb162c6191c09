"""Runs a cell's maximum number of containers on runc."""

import pytest
from diegod.testing.suite_concurrency import FullCellSuite

pytestmark = pytest.mark.long


@pytest.mark.root
class TestFullCell(FullCellSuite):
    @pytest.fixture
    def backend_factory(self, make_backend):
        return make_backend
