"""The conformance suite for container backends. Subclass it and provide a factory fixture.

    class TestAcme(BackendSuite):
        rootfs = "preloaded:busybox"

        @pytest_asyncio.fixture
        async def backend_factory(self, tmp_path: Path) -> BackendFactory:
            return lambda owner: AcmeBackend(owner, tmp_path / owner.cell_id, {})

Each call of the factory for an owner must return a new object that uses the same state. The suite
simulates an agent crash by dropping one object and creating another. The root file system needs a
POSIX shell at /bin/sh and the usual utilities (cat, seq, sleep, head, tr, printf, env, id) in its
PATH; busybox provides them all.

For detailed assertion messages, add `pytest.register_assert_rewrite("diegod.testing")` to your
conftest.py.
"""

from diegod.testing.suite_agent_loss import AgentLossSuite
from diegod.testing.suite_environment import EnvironmentSuite
from diegod.testing.suite_exec import ExecSuite
from diegod.testing.suite_files import FileSuite
from diegod.testing.suite_fixtures import BackendFactory
from diegod.testing.suite_host_options import HostOptionsSuite
from diegod.testing.suite_isolation import IsolationSuite
from diegod.testing.suite_lifecycle import LifecycleSuite
from diegod.testing.suite_mounts import MountsSuite
from diegod.testing.suite_network import NetworkSuite
from diegod.testing.suite_options import OptionsSuite
from diegod.testing.suite_output import OutputSuite
from diegod.testing.suite_ownership import OwnershipSuite
from diegod.testing.suite_secrets import SecretFilesSuite, SecretVariablesSuite

__all__ = ["BackendFactory", "BackendSuite", "PlainBackendSuite"]


class PlainBackendSuite(
    LifecycleSuite,
    OutputSuite,
    EnvironmentSuite,
    SecretVariablesSuite,
    ExecSuite,
    FileSuite,
    OwnershipSuite,
    AgentLossSuite,
):
    """The tests for a backend without isolation: no resource limits or container networks."""


class BackendSuite(
    PlainBackendSuite,
    IsolationSuite,
    OptionsSuite,
    NetworkSuite,
    MountsSuite,
    HostOptionsSuite,
    SecretFilesSuite,
):
    """The tests for a container backend. Add `backend_factory`, and override settings as needed."""
