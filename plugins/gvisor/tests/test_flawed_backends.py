"""The conformance suite fails for the mistakes that are easy to make under another kernel."""

import pytest
from diegod.backends.oci import OciBackend
from diegod.contracts.exec import ExecOverrides
from diegod.testing.suite_interactive_exec import InteractiveExecSuite
from diegod.testing.suite_isolation import IsolationSuite
from diegod.testing.suite_mounts import MountsSuite

from diegod_gvisor.backend import GvisorBackend

pytestmark = [pytest.mark.root, pytest.mark.gvisor]


async def test_background_processes_that_survive_are_detected(bench, monkeypatch):
    async def start_exec(self, *arguments):
        return await self.start_exec_as(*arguments, ExecOverrides(keep_background=True))

    monkeypatch.setattr(GvisorBackend, "start_exec", start_exec)
    monkeypatch.setattr(GvisorBackend, "output_relay", lambda *_: ["env"])
    check = InteractiveExecSuite().test_an_orphaned_background_process_is_stopped_too
    with pytest.raises(AssertionError, match="still running"):
        await check(bench, await bench.agent(), "exit 0")


async def test_a_file_that_the_container_cannot_see_is_detected(bench, monkeypatch, tmp_path):
    correct = GvisorBackend.configure

    def configure(self, spec, config):
        correct(self, spec, config)
        [shm] = [each for each in config["mounts"] if each["destination"] == "/dev/shm"]
        shm.update(type="tmpfs", source="tmpfs", options=[])

    monkeypatch.setattr(GvisorBackend, "configure", configure)
    check = IsolationSuite().test_the_container_sees_what_the_cell_writes
    with pytest.raises(AssertionError, match="cannot see"):
        await check(bench, await bench.agent(), tmp_path, "dev/shm")


async def test_locks_that_are_declared_as_shared_are_detected(bench, monkeypatch, tmp_path):
    monkeypatch.setattr(GvisorBackend, "capabilities", OciBackend.capabilities)
    check = MountsSuite().test_a_file_lock_reaches_other_containers_if_that_is_declared
    with pytest.raises(AssertionError, match="shared_file_locks must be False"):
        await check(bench, await bench.agent(), tmp_path)
