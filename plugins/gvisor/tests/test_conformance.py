"""The conformance suite of container backends, on gVisor."""

import pytest
from diegod.contracts.backend import ContainerOptions
from diegod.testing.backend_bench import output
from diegod.testing.backend_suite import BackendSuite
from diegod.testing.suite_concurrency import ConcurrencySuite
from diegod.testing.suite_input import InputSuite, TerminalSuite
from diegod.testing.suite_interactive_exec import ExecOverridesSuite, InteractiveExecSuite
from diegod.testing.suite_network import OwnSocketsSuite
from diegod.testing.suite_shared_cell import SharedCellSuite

pytestmark = [pytest.mark.root, pytest.mark.gvisor]


class TestGvisor(
    BackendSuite,
    InteractiveExecSuite,
    ExecOverridesSuite,
    InputSuite,
    TerminalSuite,
    ConcurrencySuite,
    OwnSocketsSuite,
    SharedCellSuite,
):
    @pytest.fixture
    def backend_factory(self, make_backend):
        return make_backend

    @pytest.fixture
    def named_factory(self, make_backend):
        return make_backend

    # The plugin does not declare these capabilities. The suite would skip their tests, and a
    # skipped test fails CI.
    test_a_directory_of_devices_arrives_with_modes_and_owners = None
    test_a_device_allows_only_its_permissions = None
    test_a_missing_device_fails_the_preparation = None
    test_sysctls_apply_only_to_the_container = None
    test_new_privileges_can_be_allowed = None
    test_a_privileged_container_has_no_restrictions = None
    test_a_command_reports_a_kill_at_the_memory_limit = None
    test_the_host_network_is_the_agents = None
    test_a_shared_network_is_disconnected_with_its_owner = None
    test_root_of_a_user_namespace_is_nobody_on_the_host = None
    test_hard_ulimits_and_the_oom_score_are_set = None

    async def test_hard_ulimits_are_set(self, bench, backend):
        options = ContainerOptions(ulimits={"nofile": 77}, hard_ulimits={"nofile": 99})
        spec = bench.spec("/bin/sh", "-c", "ulimit -Sn; ulimit -Hn", options=options)
        await bench.run(backend, spec)
        assert output(spec).splitlines() == [b"77", b"99"]
