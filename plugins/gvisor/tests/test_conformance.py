"""The conformance suite of container backends, on gVisor."""

import pytest
from diegod.testing.backend_suite import BackendSuite
from diegod.testing.suite_concurrency import ConcurrencySuite
from diegod.testing.suite_input import InputSuite, TerminalSuite
from diegod.testing.suite_interactive_exec import ExecOverridesSuite, InteractiveExecSuite

pytestmark = [pytest.mark.root, pytest.mark.gvisor]


class TestGvisor(
    BackendSuite,
    InteractiveExecSuite,
    ExecOverridesSuite,
    InputSuite,
    TerminalSuite,
    ConcurrencySuite,
):
    @pytest.fixture
    def backend_factory(self, make_backend):
        return make_backend

    @pytest.fixture
    def named_factory(self, make_backend):
        return make_backend
