"""A Windows for all tests here, with the stand-in for its host services.

Only `make test-windows` has one; elsewhere these tests are not collected.
"""

import os
from collections.abc import Iterator

import pytest

from tests.cluster import ready_program
from tests.cluster.waiting import until
from tests.windows.wine import STANDIN, python, windows, windows_path

if "DIEGOD_TEST_WINDOWS" not in os.environ:
    collect_ignore_glob = ["test_*.py"]
elif "DIEGOD_TEST_PUSH" not in os.environ:  # its base images take too long to build in `.ci/run`
    collect_ignore = ["test_client.py"]

_READY_S = 60.0


@pytest.fixture(scope="package", autouse=True)
def host_services() -> Iterator[None]:
    with windows():
        services = python(windows_path(STANDIN))

        def ready() -> bool:
            assert services.runs, services.said
            return "ready" in services.said

        until("the stand-in is ready", ready, _READY_S)
        yield
        services.kill()
        print(services.said)
    ready_program.close()
