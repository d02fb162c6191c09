"""Fixtures shared by the Raft tests."""

from collections.abc import Iterator

import pytest

from tests.unit.raftbbs.raft.behind import SMALL, leave_behind
from tests.unit.raftbbs.raft.lab import Lab, lab


@pytest.fixture
def lagging() -> Iterator[Lab]:
    """A cluster in which C is isolated and needs a snapshot."""
    with lab(limits=SMALL) as cluster:
        leave_behind(cluster)
        yield cluster
