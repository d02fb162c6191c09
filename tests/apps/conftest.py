"""A cluster of three machines for each test."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.apps.application import Application
from tests.cluster.site_on_machines import site_on_machines
from tests.cluster.terminal import new_terminal


@pytest.fixture
def app(tmp_path: Path) -> Iterator[Application]:
    with site_on_machines(new_terminal(tmp_path / "home"), 3) as site:
        application = Application(site, tmp_path)
        yield application
        application.print_logs()
