"""The conformance suite of container backends, on the Host Compute Service or its mock.

Tests that need a feature that the backend or the mock lacks are disabled by name.
"""

import os
from pathlib import Path

import pytest
import pytest_asyncio
from diegod_windows_hcs.backend import HcsBackend
from diegod_windows_hcs.index import Index

from diegod.contracts.backend import ContainerBackend, Owner
from diegod.testing.backend_bench import Bench
from diegod.testing.backend_suite import BackendFactory, PlainBackendSuite
from diegod.testing.suite_isolation import IsolationSuite

#: The directory of an image with the usual busybox commands.
IMAGE = os.environ["DIEGOD_TEST_IMAGE"]


def create_test_backend(owner: Owner, directory: Path, **settings: object) -> HcsBackend:
    """Create a backend with its own owner, because parallel tests use the same cell names."""
    state = directory / "state" / owner.cell_id
    backend = HcsBackend(owner, state, {"preloaded": {"busybox": IMAGE}, **settings})
    backend._index = Index(state, Owner(str(directory), owner.cell_id))
    return backend


class TestHcs(PlainBackendSuite, IsolationSuite):
    @pytest_asyncio.fixture
    async def backend_factory(self, tmp_path: Path) -> BackendFactory:
        return lambda owner: create_test_backend(owner, tmp_path)

    @pytest.mark.parametrize("script", ["mkdir $F", "mkdir $F.d"])
    async def test_what_is_no_regular_file_is_nothing_and_waits_for_nothing(
        self, bench: Bench, backend: ContainerBackend, script: str
    ) -> None:
        """Override the suite's cases, because Windows has no FIFOs."""
        assert await self._left(bench, backend, script) is None

    # Unsupported: numeric users, secrets, log rotation and process limits. Also, Windows fails an
    # allocation above the memory limit instead of killing the process.
    test_user_by_number = test_user_by_name = None
    test_secret_variables_reach_the_program_and_no_disk = None
    test_no_line_is_lost_when_a_new_file_is_begun = None
    test_number_of_processes_is_limited = None
    test_too_much_memory_is_a_kill_that_says_so = None
    # The backend has no `open_files`.
    test_the_container_sees_what_the_cell_writes = None
    # The backend is not part of the cluster network.
    test_host_name_and_extra_hosts_are_in_etc_hosts = None

    # Wine 8 cannot create symbolic links. `test_files.py` checks that none is followed.
    test_no_link_leads_to_a_file_of_the_host = None
    test_the_hosts_passwords_are_not_a_result = None
    test_a_link_means_what_it_means_to_the_program = None
