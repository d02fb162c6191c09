"""As many containers as a cell takes, on a real Docker Engine."""

import pytest
from diegod.testing.suite_at_once import FullCellSuite


@pytest.mark.root
class TestFullCell(FullCellSuite):
    """`backend_factory` is in conftest.py."""
