"""Fixtures for tests with real gVisor containers."""

import os
import shutil
import tempfile
from pathlib import Path

import pytest
import pytest_asyncio
from diegod.testing.backend_bench import Bench

from diegod_gvisor.backend import GvisorBackend
from diegod_gvisor.requirements import REQUIRED


@pytest.fixture
def make_backend(tmp_path):
    missing = [each for each in (*REQUIRED, "conmon", "nft") if shutil.which(each) is None]
    if missing or os.geteuid() != 0:
        pytest.skip(f"needs {', '.join(missing) or 'root'}")
    run_dir = Path(tempfile.mkdtemp(prefix="diegod-", dir="/run"))

    def make(owner):
        state_dir = tmp_path / owner.cell_id / (owner.host.backend_name if owner.host else "")
        return GvisorBackend(owner, state_dir, {"run_dir": str(run_dir), "spare_networks": 1})

    yield make
    shutil.rmtree(run_dir)


@pytest_asyncio.fixture
async def bench(tmp_path, make_backend):
    new_bench = Bench(make_backend, tmp_path / "containers", "preloaded:busybox", 20)
    try:
        yield new_bench
    finally:
        await new_bench.end()
