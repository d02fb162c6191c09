"""The conformance suite of container backends, on a real Docker Engine."""

import pytest
from diegod.testing.backend_suite import BackendSuite
from diegod.testing.suite_concurrency import ConcurrencySuite
from diegod.testing.suite_input import InputSuite, TerminalSuite
from diegod.testing.suite_interactive_exec import ExecOverridesSuite, InteractiveExecSuite


@pytest.mark.root
class TestDocker(
    BackendSuite,
    InteractiveExecSuite,
    ExecOverridesSuite,
    InputSuite,
    TerminalSuite,
    ConcurrencySuite,
):
    """`backend_factory` is in conftest.py."""

    #: Never asked of this backend: Docker has them for all of its containers, or for none.
    test_root_of_a_user_namespace_is_nobody_on_the_host = None
