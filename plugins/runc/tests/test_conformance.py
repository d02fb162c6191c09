"""The conformance suite of container backends, on runc."""

import pytest
import pytest_asyncio
from diegod.testing.backend_suite import BackendFactory, BackendSuite
from diegod.testing.suite_concurrency import ConcurrencySuite
from diegod.testing.suite_input import InputSuite, TerminalSuite
from diegod.testing.suite_interactive_exec import ExecOverridesSuite, InteractiveExecSuite
from diegod.testing.suite_shared_cell import SharedCellSuite


@pytest.mark.root
class TestRunc(
    BackendSuite,
    InteractiveExecSuite,
    ExecOverridesSuite,
    InputSuite,
    TerminalSuite,
    ConcurrencySuite,
    SharedCellSuite,
):
    @pytest_asyncio.fixture
    async def backend_factory(self, make_backend: BackendFactory) -> BackendFactory:
        return make_backend

    @pytest.fixture
    def named_factory(self, make_backend: BackendFactory) -> BackendFactory:
        return make_backend
