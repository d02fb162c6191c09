"""On Windows and macOS with Python 3.15, diegod is installed without lmdb."""

import subprocess
import sys
import tomllib

import pytest
from packaging.requirements import Requirement

from tests.repo import tree

_WITHOUT_LMDB = """\
import sys
sys.modules["lmdb"] = None
import diegod.raftbbs.backup.file  # for `bbs snapshot save`
import diegod.raftbbs.store.counters  # for `upgrade check` and `upgrade run`
from diegod.cli import main
main()
"""


@pytest.mark.parametrize("system", ["linux", "darwin", "win32"])
@pytest.mark.parametrize("python", ["3.11", "3.14", "3.15"])
def test_linux_and_pythons_with_a_wheel_still_get_lmdb(system, python):
    project = tomllib.loads((tree.ROOT / "pyproject.toml").read_text())["project"]
    (lmdb,) = (each for each in map(Requirement, project["dependencies"]) if each.name == "lmdb")
    is_installed = lmdb.marker.evaluate({"sys_platform": system, "python_version": python})
    assert is_installed == (system == "linux" or python != "3.15")


@pytest.mark.integration
def test_a_command_that_needs_lmdb_names_the_fix(tmp_path):
    command = [sys.executable, "-c", _WITHOUT_LMDB, "dev", "--data", tmp_path / "dev"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=100)
    assert done.returncode == 1
    assert f"run: {sys.executable} -m pip install lmdb\n" in done.stderr
    assert not (tmp_path / "dev").exists()
