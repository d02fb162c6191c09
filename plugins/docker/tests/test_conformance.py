"""The conformance suite of container backends, on a real Docker Engine."""

from pathlib import Path

import pytest
from diegod.contracts.backend import BackendError, ContainerBackend, ContainerOptions
from diegod.testing.backend_bench import Bench
from diegod.testing.backend_suite import BackendSuite
from diegod.testing.suite_concurrency import ConcurrencySuite
from diegod.testing.suite_input import InputSuite, TerminalSuite
from diegod.testing.suite_interactive_exec import ExecOverridesSuite, InteractiveExecSuite

pytestmark = pytest.mark.docker


@pytest.mark.root
class TestDocker(
    BackendSuite,
    InteractiveExecSuite,
    ExecOverridesSuite,
    InputSuite,
    TerminalSuite,
    ConcurrencySuite,
):
    """The conformance tests, with `backend_factory` from conftest.py."""

    #: Not supported: Docker enables user namespaces for all of its containers or for none.
    test_root_of_a_user_namespace_is_nobody_on_the_host = None

    async def test_a_privileged_container_has_no_restrictions(
        self, bench: Bench, backend: ContainerBackend
    ) -> None:
        """Docker 20.10 requests every capability of the kernel, which a sandbox may not have."""
        try:
            await super().test_a_privileged_container_has_no_restrictions(bench, backend)
        except BackendError as error:
            if _has_every_capability() or "dockerd lacks" not in str(error):
                raise

    @pytest.mark.parametrize("option", ["terminal", "standard_input"])
    async def test_input_stays_open_without_a_client(self, bench, backend, option) -> None:
        """At end-of-file, `cat` would exit and stop the container during the command."""
        spec = bench.spec("/bin/sh", "-c", "cat", options=ContainerOptions(**{option: True}))
        await bench.start(backend, spec)
        result = await backend.exec(spec.handle, ("/bin/sh", "-c", "sleep 0.5; exit 3"), {}, 10)
        assert result.status == 3


def _has_every_capability() -> bool:
    last = int(Path("/proc/sys/kernel/cap_last_cap").read_text())
    return f"CapBnd:\t{(2 << last) - 1:016x}" in Path("/proc/self/status").read_text()
