"""These tests take minutes, so only `make test-compose` collects them."""

import os
from collections.abc import Iterator

import pytest

from tests.cluster import ready_program

if "DIEGOD_TEST_COMPOSE" not in os.environ:
    collect_ignore_glob = ["test_*.py"]


@pytest.fixture(scope="session", autouse=True)
def _close_command_server() -> Iterator[None]:
    """`Terminal.run` starts a server process, which the leak check would report."""
    yield
    ready_program.close()
