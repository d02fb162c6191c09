"""As many containers as a cell takes, on a real Docker Engine."""

import pytest
from diegod.testing.suite_concurrency import FullCellSuite

pytestmark = pytest.mark.docker


@pytest.mark.root
class TestFullCell(FullCellSuite):
    """`backend_factory` is in conftest.py."""
