"""The directory of a real HAProxy, which is stopped after the test."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from diegod.haproxy.proxy import PROGRAM
from diegod.world import background


@pytest.fixture
def folder(tmp_path: Path) -> Iterator[Path]:
    yield tmp_path / "haproxy"
    background.end(PROGRAM, tmp_path / "haproxy/haproxy.cfg")
