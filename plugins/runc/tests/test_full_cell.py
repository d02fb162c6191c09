"""As many containers as a cell takes, on runc."""

import pytest
from diegod.testing.suite_at_once import FullCellSuite


@pytest.mark.root
class TestFullCell(FullCellSuite):
    @pytest.fixture
    def backend_factory(self, make_backend):
        return make_backend
