"""A cell with the maximum number of containers, on a real Docker Engine."""

import pytest
from diegod.testing.suite_concurrency import FullCellSuite

pytestmark = pytest.mark.docker


@pytest.mark.root
class TestFullCell(FullCellSuite):
    """The full-cell tests, with `backend_factory` from conftest.py."""
