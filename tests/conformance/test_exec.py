"""Runs the backend suite on the exec backend, as the current user. Root is not needed."""

import shutil
from pathlib import Path

import pytest
import pytest_asyncio

from diegod.cellruntime.process_backend import processes, rendezvous
from diegod.cellruntime.process_backend.backend import ExecBackend
from diegod.cellruntime.process_backend.rendezvous import SUPERVISOR_LOG
from diegod.testing.backend_suite import BackendFactory, PlainBackendSuite
from diegod.testing.suite_agent_loss import AgentLossSuite
from diegod.testing.suite_concurrency import ConcurrencySuite, FullCellSuite
from diegod.testing.suite_input import InputSuite, TerminalSuite
from diegod.testing.suite_interactive_exec import InteractiveExecSuite
from diegod.testing.suite_lifecycle import LifecycleSuite

pytestmark = pytest.mark.long


@pytest.fixture(scope="session")
def busybox_root(tmp_path_factory: pytest.TempPathFactory) -> str:
    """A directory with `httpd`, the only program that a host may lack, or "" without busybox."""
    busybox = shutil.which("busybox")
    if busybox is None:
        return ""
    root = tmp_path_factory.mktemp("busybox")
    (root / "bin").mkdir()
    (root / "bin/httpd").symlink_to(busybox)
    return str(root)


class LogCheckingBackend(ExecBackend):
    """Fails if a supervisor logged an error. The suite could miss a crash, as it is restarted."""

    async def sweep(self) -> None:
        for log in self._cell.glob(SUPERVISOR_LOG):
            assert log.read_text() == ""
        await super().sweep()


#: A supervisor that finds neither /proc nor waitid, as on macOS.
AS_ON_MACOS = """
import os, sys
del os.waitid
from diegod.cellruntime.process_backend import processes, supervisor
processes._has_proc = lambda: False
sys.exit(supervisor.main(sys.argv[1:]))
"""


class TestExecBackend(
    PlainBackendSuite,
    InteractiveExecSuite,
    InputSuite,
    TerminalSuite,
    ConcurrencySuite,
    FullCellSuite,
):
    @pytest_asyncio.fixture
    async def backend_factory(self, tmp_path: Path, busybox_root: str) -> BackendFactory:
        settings = {"preloaded": {"busybox": busybox_root}}
        return lambda owner: LogCheckingBackend(owner, tmp_path / owner.cell_id, settings)


class TestExecBackendWithoutProc(LifecycleSuite, AgentLossSuite, InputSuite):
    """Simulates the differences of macOS, as far as Linux allows."""

    @pytest_asyncio.fixture
    async def backend_factory(
        self, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
    ) -> BackendFactory:
        monkeypatch.setattr(rendezvous, "SUPERVISOR", ("-c", AS_ON_MACOS))
        monkeypatch.setattr(processes, "_has_proc", lambda: False)
        return lambda owner: LogCheckingBackend(owner, tmp_path / owner.cell_id, {})
