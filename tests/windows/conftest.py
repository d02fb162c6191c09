"""One Wine for all tests of this directory, with mocks of the Windows container services."""

from collections.abc import Iterator

import pytest

from tests.cluster.waiting import until
from tests.needs import run_tool
from tests.windows.wine import STANDIN, python, windows, windows_path

_READY_S = 60.0


@pytest.fixture(scope="package", autouse=True)
def host_services() -> Iterator[None]:
    run_tool("windows.sh")
    with windows():
        services = python(windows_path(STANDIN))

        def ready() -> bool:
            assert services.runs, services.said
            return "ready" in services.said

        until("the stand-in is ready", ready, _READY_S)
        yield
        services.kill()
        print(services.said)
